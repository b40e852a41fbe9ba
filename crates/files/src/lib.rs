//! Private transfer of files and folders between the nodes of a mesh.
