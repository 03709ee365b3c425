package consumerkeys

// RecordOf returns the key whose presence means that a key's consumer or periodic job exists. It returns nil for a
// key that belongs to neither.
func RecordOf(key []byte) []byte {
	prefix := string(consumerPrefix.Find(key))
	switch {
	case prefix == "":
		return nil
	case periodicKey.Match(key):
		return []byte(prefix + TickName)
	}
	return []byte(prefix + recordName)
}
