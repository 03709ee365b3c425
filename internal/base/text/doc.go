// Package text reads and validates human input: text files as editors and shells save them, and
// permanent names.
//
// Reader returns the characters of a file in UTF-8 or UTF-16, with or without a byte-order mark and
// with any line endings, and tracks the position of each. It never guesses: any other encoding is
// an error. JSON reads JSON from a Reader, strictly and in bounded memory. Every error is an
// *Error, which has the position, names the character and says what to write instead.
//
// CheckName rejects names with invisible or easily confused characters. Hidden finds such
// characters in free-form arguments, where they may be intended.
//
// ChangedFields names the settings that an edit of a configuration has changed.
package text
