// Package msgpackscan checks and tokenizes MessagePack data and converts it to JSON, without knowing its Go type.
//
// The data may come from any client of a store. No length in it is trusted, and nesting is limited.
package msgpackscan
