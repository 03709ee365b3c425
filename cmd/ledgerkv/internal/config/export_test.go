package config

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// DecodeStrict reads a configuration from memory.
func DecodeStrict(data []byte) (Config, error) {
	var c Config
	err := decodeStrict(text.NewReader(bytes.NewReader(data)), &c)
	return c, err
}
