package kv

// StartOver makes a host set its data aside and continue as an empty node.
func StartOver(h *Host) { h.runner.StartOver("a test asks for it") }
