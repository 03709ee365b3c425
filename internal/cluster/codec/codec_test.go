package codec

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

type sample struct {
	number  uint16
	a, b    bool
	names   []string
	members raft.Configuration
}

func (s *sample) code(c *Coder) {
	Uint(c, &s.number)
	Flags(c, &s.a, &s.b)
	List(c, &s.names, String)
	Configuration(c, &s.members)
}

func TestGoldenBytes(t *testing.T) {
	const golden = "\xac\x02\x02\x02\x02ab\x00\x00"
	want := sample{number: 300, b: true, names: []string{"ab", ""}}
	require.Equal(t, golden, string(Encode(want.code)))
	var got sample
	require.NoError(t, Decode([]byte(golden), got.code))
	require.Equal(t, want, got)
}

func TestMalformedInputIsRefused(t *testing.T) {
	for name, input := range map[string]string{
		"empty":             "",
		"truncated":         "\x01\x00\x01\x05ab",
		"trailing byte":     "\x01\x00\x00\x00\x00",
		"number too large":  "\x80\x80\x04\x00\x00\x00",
		"unknown flag":      "\x01\x04\x00\x00",
		"huge list":         "\x01\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00",
		"bad configuration": "\x01\x00\x00\x01x",
	} {
		require.ErrorIs(t, Decode([]byte(input), new(sample).code), ErrMalformed, name)
	}
}
