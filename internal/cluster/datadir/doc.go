// Package datadir describes a node's data directory (docs/internals/format/directory.md): where its parts are, and
// the node file that says whose it is. A file that only one package uses is named in that package.
package datadir
