// Package text reads and validates human input: text files as editors and shells save them, and
// permanent names.
//
// A text file is UTF-8, or has a byte-order mark, and may have any line endings. Any other encoding
// is an error that names the line.
//
// Reader returns the characters of a file, and tracks the position of each. JSON reads JSON from a
// Reader with encoding/json/jsontext, strictly and in bounded memory. Every error of theirs is an
// *Error, which has the position, names the character and says what to write instead.
//
// CheckName rejects names with invisible or easily confused characters. Hidden finds such
// characters in free-form arguments, where they may be intended.
//
// ChangedFields names the settings that an edit of a configuration has changed.
package text
