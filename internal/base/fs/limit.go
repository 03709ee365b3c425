package fs

// EngineFiles returns how many files the engines may keep open in a process whose limit on open
// files is limit. With fewer, they have to reopen tables repeatedly.
func EngineFiles(limit int) int { return min(1000, max(96, limit/4)) }
