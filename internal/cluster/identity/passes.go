package identity

// PassHolder is embedded in node.Node, under an unexported name, for PassesOf.
type PassHolder[P any] func() P

func (h PassHolder[P]) passes() P { return h() }

// PassesOf returns the passes with which the members of a *node.Node's cluster recognize each other without TLS.
func PassesOf[P any](node interface{ passes() P }) P { return node.passes() }
