// Package model has the plain types that package node shares with the packages that implement it: descriptions of a
// cluster and its groups, hooks, and errors. It is separate because those packages can't import node, and public so
// that its types have documentation. Package node has an alias for each type that most programs name.
package model
