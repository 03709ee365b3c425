package datadir

// Successions is embedded in node.Node, under an unexported name, for SuccessionOf.
type Successions[S any] func() S

func (s Successions[S]) succession() S { return s() }

// SuccessionOf returns the methods with which a host replaces a *node.Node by an empty one in the same directory.
func SuccessionOf[S any](node interface{ succession() S }) S { return node.succession() }
