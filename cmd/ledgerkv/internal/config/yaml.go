package config

import (
	"bytes"
	"errors"
	"regexp"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// headBytes is how much of a file isYAML needs at most.
const headBytes = 64 << 10

var errYAML = errors.New(`expected JSON, found YAML: write the settings as a JSON object, such as {"id": "n1"}; ` +
	"the keys are not etcd's, see docs/reference/configuration.md")

// yamlStart matches empty lines and comments, and then a document marker, a directive or a key.
var yamlStart = regexp.MustCompile(`^(\s|#[^\r\n]*[\r\n])*(---|%YAML|['"]?[\w.-]+['"]?[ \t]*:(\s|$))`)

// isYAML reports whether the start of a file, in any encoding that Load accepts, is YAML and can't be JSON.
func isYAML(head []byte) bool {
	in := text.NewReader(bytes.NewReader(head))
	var decoded strings.Builder
	for {
		c, err := in.Rune()
		if err != nil {
			return yamlStart.MatchString(decoded.String())
		}
		decoded.WriteRune(c)
	}
}
