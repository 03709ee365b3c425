package config

import "slices"

// Reloaded returns the settings of a node that runs with c after it has reloaded file. It copies only
// what a running node can change, so any key that is not named here needs a restart.
func (c *Config) Reloaded(file *Config) Config {
	next := *c
	next.LogLevel = file.LogLevel
	next.Limits.MemoryBudget, next.Limits.ScrubBytesPerSecond = file.Limits.MemoryBudget, file.Limits.ScrubBytesPerSecond
	next.Limits.SnapshotBytesPerSecond = file.Limits.SnapshotBytesPerSecond
	if c.Archive.To != "" && c.Archive.To == file.Archive.To { // Never prune by the rule for another archive.
		next.Archive.Keep = file.Archive.Keep
	}
	next.Groups = slices.Clone(c.Groups)
	for i := range next.Groups {
		g := &next.Groups[i]
		for _, f := range file.Groups {
			if f.ID == g.ID && f.Name == g.Name && f.Kind == g.Kind {
				g.KeepBytes, g.KeepFor = f.KeepBytes, f.KeepFor
				g.TrimHours, g.TrimAnyHourFrom, g.TrimAnyAgeFrom = f.TrimHours, f.TrimAnyHourFrom, f.TrimAnyAgeFrom
				g.SnapshotBytes, g.SnapshotCount = f.SnapshotBytes, f.SnapshotCount
				g.KeepHistory, g.HistoryBytes = f.KeepHistory, f.HistoryBytes
			}
		}
	}
	return next
}
