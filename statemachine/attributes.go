package statemachine

// Attribute is a small piece of state, such as a lease, that an engine stores separately from its
// versioned keys (see [Item]). Attributes are not versioned, and cannot be read through a [View].
// An attribute's key and value are arbitrary bytes.
type Attribute struct {
	Key   []byte
	Value []byte
}

// AttributeEngine is an Engine that stores attributes. Its batches implement [AttributeBatch], and
// its snapshots include the attributes.
type AttributeEngine interface {
	Engine
	// Attributes calls fn for each attribute as of the last committed batch, in ascending key
	// order, until fn returns false. An attribute is valid only until fn returns. Call Attributes
	// on the goroutine that writes to the engine, while no batch is open.
	Attributes(fn func(Attribute) bool) error
}

// AttributeBatch is a Batch of an AttributeEngine.
type AttributeBatch interface {
	Batch
	// SetAttribute sets an attribute, or removes the attribute if value is nil. The change takes
	// effect when the batch commits. The engine may retain key and value, so do not modify them
	// afterwards. If a batch sets the same key more than once, the last call wins.
	SetAttribute(key, value []byte) error
}
