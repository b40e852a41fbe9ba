export declare var base: {
    Protocol: typeof Protocol;
    flags: Readonly<{
        broadcast: 0;
        whisper: 2;
    }>;
};
export declare var mesh: {
    MeshSocket: typeof MeshSocket;
    max_outgoing: number;
    default_protocol: Protocol;
};
export declare var sync: {
    SyncSocket: typeof SyncSocket;
    metatuple: typeof metatuple;
    default_protocol: Protocol;
};
export declare var chord: {
    ChordSocket: typeof ChordSocket;
    ChordConnection: typeof ChordConnection;
    get_hashes: typeof get_hashes;
    max_outgoing: number;
    default_protocol: Protocol;
};
export { MeshSocket };
export { SyncSocket };
export { ChordSocket };
export { Protocol };
export { flags };
import { MeshSocket, Protocol, flags } from "./js2p/base.js";
import { ChordConnection, ChordSocket, get_hashes } from "./js2p/chord.js";
import { SyncSocket, metatuple } from "./js2p/sync.js";
