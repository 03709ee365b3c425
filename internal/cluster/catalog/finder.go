package catalog

// Finders is embedded in node.Node, under an unexported name, for FinderOf.
type Finders[F any] func() F

func (f Finders[F]) finder() F { return f() }

// FinderOf returns the methods that answer questions about one group of a *node.Node's cluster. Unlike Node.Cluster,
// they cost the same with any number of groups.
func FinderOf[F any](node interface{ finder() F }) F { return node.finder() }
