package codec

import (
	"encoding/json"
	"fmt"
)

// DecodeJSON decodes a message of at most limit bytes.
func DecodeJSON(b []byte, limit int, message any) error {
	if len(b) > limit {
		return fmt.Errorf("expected at most %d bytes, found %d", limit, len(b))
	}
	return json.Unmarshal(b, message)
}

// MustJSON encodes a message between nodes.
func MustJSON(message any) []byte {
	b, err := json.Marshal(message)
	if err != nil {
		panic(err) // the messages have no field that JSON can't hold
	}
	return b
}
