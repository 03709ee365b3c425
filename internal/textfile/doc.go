// Package textfile reads small files of keys, certificates and tokens as editors and shells save them.
// It prepares their text for parsers that expect UTF-8 and Unix line endings.
//
// Unlike package text, it links no third-party code, so the core can use it. Its errors never quote
// a file's content, which may be secret.
package textfile
