package instance

// Handle is the layout of the public node.Node. It shows none of a Node's fields and methods.
type Handle struct{ node *Node }

// Handle returns the node's only Handle, or nil if n is nil.
func (n *Node) Handle() *Handle {
	if n == nil {
		return nil
	}
	return &n.handle
}

// Node returns the node behind h, or nil if h is nil.
func (h *Handle) Node() *Node {
	if h == nil {
		return nil
	}
	return h.node
}
