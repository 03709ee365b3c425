// Package byteread decodes consecutive fields from a slice. A decoder reads all its fields and checks for an error
// once, at the end. Fixed-size integers are little-endian.
package byteread
