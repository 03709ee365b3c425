// Package keyset keeps the keys that an engine has in memory in order.
//
// A [Set] is a B-tree of pages, each with a run of neighboring keys. A page keeps its keys in one array without
// pointers, so a search touches little memory and the garbage collector does not visit each key.
package keyset
