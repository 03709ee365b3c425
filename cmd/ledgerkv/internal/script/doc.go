// Package script reads the small language in which the txn verb takes a transaction. One line is
// one condition or operation:
//
//	# a comment
//	if mod topics/orders = 7
//	if value a = "x"
//	if version lock = 0
//	then put a "1"
//	then append events "a is 1"
//	then del b
//	then del --prefix tmp/
//	else del --all
//	else get a
//	else range topics/
//
// "if version --prefix jobs/ = 0" is about all keys with a prefix. Another transaction stands
// between "then txn", or "else txn", and "end":
//
//	then txn
//	  if lease jobs/1 = 0
//	  then put jobs/1 mine
//	end
//
// A word is a run of characters without spaces, or stands in double quotes, where backslash escapes
// are those of Go's strings: \n, \t, \", \\, \xff, ☃. Two double quotes are the empty word. All
// conditions have to hold for the then lines to be carried out, otherwise the else lines are.
// Outside of quotes, characters are refused that are not seen or that word processors put in the
// place of quotes and dashes; a comment may have any. Package text says how a file may be encoded.
package script
