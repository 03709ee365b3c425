// Package textfile decodes the files that an operator writes: UTF-8, or anything with a byte-order mark that
// golang.org/x/text knows. Comments may hold any bytes, because RocketMQ's files often have some in GBK.
package textfile
