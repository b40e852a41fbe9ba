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
    /** @param {string | Uint8Array} data */
    write(data: string | Uint8Array): void;
    cork(): void;
    uncork(): void;
    /** @param {Buffer} chunk @param {(data: Buffer, length: number) => void} read */
    receive(chunk: Buffer, read: (data: Buffer, length: number) => void): void;
}
