export { socketPaths };
/**
 * The path that a node reports, and then the sockets of its name in the folders that the program
 * searches. They differ if the node's folder is mounted at another path, as between containers.
 * @param {string} reported @param {string} [name]
 */
declare function socketPaths(reported: string, name?: string): string[];
