// Package keyset keeps the keys that an engine has in memory in order.
//
// A [Set] is a B+ tree: a list of pages, each with a run of neighboring keys, and another Set that indexes the pages. A
// page keeps its keys in one array without pointers, so a search touches little memory and the garbage collector does
// not visit each key.
package keyset
