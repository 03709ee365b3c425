// Package sql92 selects messages by their properties, as RocketMQ's SQL92 filters do.
//
// [Parse] compiles an expression such as "region IN ('eu', 'us') AND amount > 100" into a [Filter].
// The grammar, the conversions and the treatment of missing properties are those of RocketMQ 5.3,
// even where they differ from SQL. The exception is text after a complete expression: RocketMQ
// ignores it, so that "a LIKE 'x%'" silently matches nothing, and Parse refuses it.
//
// Property names are case-sensitive. If a is missing, "a = 1" and "a <> 1" are both unknown, but
// "a = b" is true if b is missing too. An integer literal is an int32, or an int64 if it is too
// large. A message does not match if a conversion fails. To compare with a boolean, put the property
// first: "a = TRUE".
package sql92
