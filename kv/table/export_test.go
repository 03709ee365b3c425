package table

// SetBuild makes a declaration act as that of another build of the program.
func SetBuild[K, V any](t *Table[K, V], build string) {
	t.core.schema.BuildID = func() string { return build }
}
