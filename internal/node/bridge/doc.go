// Package bridge converts between the types of the public package node and those behind them.
//
// Packages such as kv take and return the public types, but work with the internal ones. A public handle has the
// layout of an internal type without exported fields, so a conversion costs nothing, equal handles stay equal, and
// the way down is no part of the public API. Each function returns nil for nil.
package bridge
