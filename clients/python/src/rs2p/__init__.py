"""Shared dictionaries, locks and messages between processes, without a server."""
