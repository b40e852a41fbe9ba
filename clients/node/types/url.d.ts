export declare var PROTOCOL: "rs2p-control";
export declare var MAX_FRAME: 32000;
export { splitUrls };
export { controlUrl };
export { tokenFrom };
export { tokenIn };
export type Token = string | (() => string | Promise<string>);
/** @typedef {string | (() => string | Promise<string>)} Token Each connection calls a function anew. */
/** @param {string | string[]} given */
declare function splitUrls(given: string | string[]): string[];
/**
 * Where a node takes calls. Errors do not repeat a wrong URL, which may contain a token.
 * @param {string} text @param {boolean | undefined} allowsHttp @returns {URL}
 */
declare function controlUrl(text: string, allowsHttp: boolean | undefined): URL;
/** Its rights can follow a token. @param {string} line */
declare function tokenIn(line: string): string;
/** A function that fails is an outage, as when it cannot reach its own server. @param {Token} token */
declare function tokenFrom(token: Token): Promise<string>;
