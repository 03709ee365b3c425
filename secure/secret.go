package secure

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

// The limits of Options.Secret. The shortest secret has 128 bits if it is hexadecimal.
const (
	minSecretLength = 32
	maxSecrets      = 2
	maxSecretsBytes = 4096
)

const secretRemedy = `make one with "ledgerkv secret" or "openssl rand -base64 32"`

func (o *Options) hasSecret() bool { return o.Secret != "" || o.SecretFile != "" }

// readSecrets returns the secrets of Options.Secret or Options.SecretFile. No error quotes a secret.
func (o *Options) readSecrets() ([]string, error) {
	if o.SecretFile == "" {
		return parseSecrets(o.Secret, "the secret")
	}
	if o.Secret != "" {
		return nil, errors.New("secure: expected Options.Secret or Options.SecretFile, found both")
	}
	f, err := fs.OpenFile(o.SecretFile, os.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("secure: %w", fs.SecretFileError("Options.SecretFile", err))
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxSecretsBytes+1))
	if err != nil {
		return nil, fmt.Errorf("secure: %w", fs.SecretFileError("Options.SecretFile", err))
	}
	if len(content) <= maxSecretsBytes { // Normalizing could hide that a longer file was cut off.
		content, err = textfile.Normalize(content)
		if err != nil {
			return nil, fmt.Errorf("secure: the secret in %s: %w, or %s", o.SecretFile, err, secretRemedy)
		}
	}
	return parseSecrets(string(content), "the secret in "+o.SecretFile)
}

// parseSecrets splits text at commas and white space, and checks each secret. source names it in errors.
func parseSecrets(text, source string) ([]string, error) {
	secrets := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	switch {
	case len(text) > maxSecretsBytes:
		return nil, fmt.Errorf("secure: %s has more than %d bytes: %s", source, maxSecretsBytes, secretRemedy)
	case len(secrets) == 0:
		return nil, fmt.Errorf("secure: %s is empty: %s", source, secretRemedy)
	case len(secrets) > maxSecrets:
		return nil, fmt.Errorf("secure: %s has %d parts between commas or spaces, expected one, or two during "+
			"a rotation: %s", source, len(secrets), secretRemedy)
	}
	for i, secret := range secrets {
		flaw := flawOf(secret)
		if flaw == "" {
			continue
		}
		if len(secrets) > 1 {
			source = fmt.Sprintf("part %d of %s", i+1, source)
		}
		return nil, fmt.Errorf("secure: %s %s: %s", source, flaw, secretRemedy)
	}
	return slices.Compact(secrets), nil
}

// flawOf says why a secret is unfit, or returns "". Anyone who can reach a port gets a certificate, against
// which they can test guesses offline. No check can prove that a secret is random, so these only catch what
// people type. They refuse fewer than one in a million random secrets in hexadecimal or base64.
func flawOf(secret string) string {
	switch {
	case strings.ContainsFunc(secret, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "has characters other than printable ASCII"
	case strings.ContainsAny(secret[:1], `"'`) && strings.HasSuffix(secret, secret[:1]):
		return "is enclosed in quotes, which some programs would remove and others keep"
	case len(secret) < minSecretLength:
		return fmt.Sprintf("is too weak, with fewer than %d characters", minSecretLength)
	case hasPattern(secret):
		return "is too weak, as it follows a pattern"
	case hasWords(secret):
		return "is too weak, as it consists of words"
	}
	return ""
}

// hasPattern reports whether s has few different characters, repeats itself, or counts up or down.
func hasPattern(s string) bool {
	const minDistinct, stretch = 8, 10
	if len(slices.Compact(slices.Sorted(slices.Values([]byte(s))))) < minDistinct {
		return true
	}
	for i := 0; i+stretch <= len(s); i++ {
		part := s[i : i+stretch]
		if strings.Contains(s[i+1:], part) || advancesBy(part, 1) || advancesBy(part, -1) {
			return true
		}
	}
	return false
}

func advancesBy(s string, step int) bool {
	for i := 1; i < len(s); i++ {
		if int(s[i])-int(s[i-1]) != step {
			return false
		}
	}
	return true
}

// hasWords reports whether s has a typical placeholder, only lowercase letters, or a long lowercase phrase.
func hasWords(s string) bool {
	if regexp.MustCompile(`(?i:secret|passw[o0]rd|change.?me|example|ledgerkv)|^[a-z]+$`).MatchString(s) {
		return true
	}
	phrases := regexp.MustCompile(`[a-z._-]{24,}`).FindAllString(s, -1)
	return slices.ContainsFunc(phrases, func(p string) bool { return strings.ContainsAny(p, "._-") })
}
