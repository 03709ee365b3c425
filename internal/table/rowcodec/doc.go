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
//   - In an interface, a value may change its Go type, but not its content. A struct becomes a map, and a type
//     with a marshaling method becomes what that method writes.
//   - A type with marshaling methods or only private fields is compared by its Equal or Cmp method.
//     It is also equal if all its fields are, private ones included. A big.Float may change its precision.
//   - Without those, a type with its own pair of marshaling methods must encode the same again, and must not
//     lose an exported field.
//
// If its methods would change a bool, number or string, the tag `table:"store=methods"` lets them, and
// `table:"store=value"` stores it without them or refuses it. Without a tag, it is refused, unless it is a float
// that they round. That is stored without them if it can be read that way, and Marshal logs a warning.
//
// A zero value that its own methods refuse or change is stored without them. Data that was written before its type had
// marshaling methods is decoded without them.
//
// A protobuf message is refused if it has content in fields that are not stored.
//
// Unmarshaling methods do their own range checks. Unknown fields are kept for them if they write a struct as a map,
// or the elements of a slice or map in the default way, also as JSON or MessagePack in a string. Otherwise KeepUnknown
// keeps an unchanged value and refuses a changed one, if the catalog's records show that its type lacks a field.
package rowcodec
