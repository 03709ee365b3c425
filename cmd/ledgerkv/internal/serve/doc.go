// Package serve implements the commands that run nodes: server, and dev for a trial cluster. It owns what belongs
// to the whole process, such as the log, SIGHUP and the heap limit.
package serve
