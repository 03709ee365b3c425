package catalog

// Submitter is embedded in node.Node, under an unexported name, for Submit.
type Submitter[W any] func() W

func (s Submitter[W]) submitter() W { return s() }

// Submit returns the methods of a *node.Node that start a write to the catalog without waiting. They are
// for the simulator. Package kv also uses them to leave the cluster.
func Submit[W any](node interface{ submitter() W }) W { return node.submitter() }
