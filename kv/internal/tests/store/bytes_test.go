package store_test

func b(s string) []byte { return []byte(s) }
