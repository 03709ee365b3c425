// Package config has what all parts of a node agree on before it runs: its options with their defaults and checks, the
// versions that it supports, the timeouts that derive from ElectionTimeout, and its errors.
//
// [Options] configure a node, and [GroupOptions] a replica. Each embeds the settings that users write, [Settings] and
// [GroupSettings]. Package node documents those, and converts its own types to them, so their fields must keep the
// same names and order.
//
// The package starts no goroutine. A node calls Validate and SetDefaults while it opens. Its Options don't change once
// it accepts connections, so any goroutine may then read them. A method whose comment says "REQUIRES: SetDefaults" is
// wrong for options that still have zero values.
package config
