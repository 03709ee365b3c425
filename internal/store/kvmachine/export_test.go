package kvmachine

// For tests from outside, which have the generator of commands.
var (
	AppendResult = appendResult
	DecodeResult = decodeResult
)

// IndexEntry returns the entry that indexes the oldest pending rows of m.
func IndexEntry(m *Machine) []byte {
	return appendIndex(nil, m.streams.committed.indexCommand(defaultTuning.IndexBytes))
}
