export { Frames };
/** The client's side of an upgraded connection. */
declare class Frames {
    #private;
    /** @param {import("node:stream").Duplex} socket */
    constructor(socket: import("node:stream").Duplex);
    /** A key, and the answer that the server owes to it. */
    static challenge(): {
        key: string;
        accept: string;
    };
    /** @param {string | Buffer} data */
    write(data: string | Buffer): void;
    cork(): void;
    uncork(): void;
    /** @param {Buffer} chunk @param {(data: Buffer, length: number) => void} read */
    receive(chunk: Buffer, read: (data: Buffer, length: number) => void): void;
}
