// Package textfile turns a file's bytes into text. A file is UTF-8, or has a byte-order mark; nothing is guessed.
// It is apart from package text, so that the core does not link Unicode's tables to read a certificate.
package textfile
