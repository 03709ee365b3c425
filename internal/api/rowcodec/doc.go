// Package rowcodec encodes the rows of typed tables, as MessagePack or JSON. A value reads back equal, or
// Marshal fails with an error that names the field.
//
// A Codec analyzes its type once, into a plan. Values that the plan can't vouch for, such as those with
// marshaling methods, are decoded again and compared before Marshal returns.
//
// # Equality
//
//   - Fields tagged "-", locks, and private fields beside exported ones are ignored.
//   - A nil slice or map equals an empty one, and a nil embedded pointer equals a pointer to a zero value.
//   - Times are compared as instants, and errors by their messages.
//   - In an interface, numbers, strings, lists and maps may change their Go type, but not their content.
//   - A type with its own pair of marshaling methods must encode the same again, and must not lose an
//     exported field.
//
// Unmarshaling methods do their own range checks. Unknown fields are kept for them only if they write a struct
// as a map, or the elements of a slice or map in the default way.
package rowcodec
