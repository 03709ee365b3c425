package streams_test

func b(s string) []byte { return []byte(s) }
