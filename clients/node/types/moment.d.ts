export { Moment };
/** A reading of the clock, which a holder takes when it sends a request. */
declare class Moment {
    #private;
    /** Milliseconds, by the clock that has advanced most. */
    elapsed(): number;
}
