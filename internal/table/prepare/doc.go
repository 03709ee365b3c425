// Package prepare orders the work that makes a store's tables match a program: it checks and records the declarations,
// runs the migrations, builds the indexes, and drops the retired ones.
//
// [Run] does that for table.Prepare. The methods of [Table] do it in the background, when a call finds unfinished work
// at a table's first use of a store.
//
// The checks come first, so that a version which is refused leaves nothing behind. Each step records its progress in
// the store, so any number of programs may prepare at once, or resume after a failure. A first use creates no table or
// index that was dropped.
package prepare
