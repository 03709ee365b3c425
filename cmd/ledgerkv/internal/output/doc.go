// Package output prints results as text or JSON, and shows progress. On a terminal it escapes control characters,
// because keys and values can contain any bytes.
package output
