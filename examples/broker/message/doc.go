// Package message encodes and decodes RocketMQ's message records. The commit log stores these
// records and consumers receive them. Producers send batches in a shorter form.
//
// A record in the log has no physical offset, because its position is not known until it is
// appended. It has only an era (see SetEra). SetPosition completes the copy that is served.
package message
