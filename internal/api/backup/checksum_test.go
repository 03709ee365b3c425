package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// fixedItems is a store whose every range returns the same items.
type fixedItems []model.Item

func (f fixedItems) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	return model.RangeResult{Items: f, Revision: 9}, nil
}

// sample returns a backup with every kind of member. Lease 8 has ended, and lease 9 has no keys.
func sample(t *testing.T) string {
	state, err := kvop.LoadAccess(1, []access.Change{access.SetQuota(access.Quota{Prefix: []byte("a"), MaxKeys: 3})})
	require.NoError(t, err)
	items := fixedItems{
		{Key: []byte("balance"), Value: []byte("700000 <ü>"), CreateRevision: 1, ModRevision: 2, Version: 2},
		{Key: []byte("ended"), Value: []byte{0xff}, Lease: 8},
		{Key: []byte("leased"), Value: []byte{}, Lease: 1<<63 + 1},
	}
	live := []model.LeaseStatus{{ID: 9, TTL: time.Hour}, {ID: 1<<63 + 1, TTL: 1500 * time.Millisecond}}
	extras := Extras{
		Access: state, KeysOnly: true, WithoutMajority: true,
		HasStreams: func(context.Context, model.Revision) (bool, error) { return true, nil },
		Leases:     func(context.Context, model.Revision) ([]model.LeaseStatus, bool, error) { return live, true, nil },
	}
	var out bytes.Buffer
	_, err = Write(t.Context(), items, model.Local, extras, &out)
	require.NoError(t, err)
	return out.String()
}

func checkText(t *testing.T, file string, opts Options) (survey, error) {
	s, err := newSource(strings.NewReader(file), "store.json")
	require.NoError(t, err)
	return s.check(t.Context(), &opts)
}

func TestBackupHasTheLeasesOfItsKeys(t *testing.T) {
	all, err := checkText(t, sample(t), Options{})
	require.NoError(t, err)
	require.Equal(t, leaseTTLs{8: kvlimit.MinLeaseTTL, 1<<63 + 1: 1500 * time.Millisecond}, all.leases)
	require.True(t, all.withoutMajority)
	require.True(t, json.Valid([]byte(sample(t))))

	for file, want := range map[string]string{
		`{"items": [{"key":"a","value":"","lease":"7"}], "leases": [], "count": 1}`: "lease 7, which is not among",
		`{"ledgerkv_backup": 2, "items": [{"key":"a","value":"","lease":"-7"}]}`:    "lease: expected a whole number",
		`{"items": [], "leases": [{"id":"7","ttl_ms":999}], "count": 0}`:            "ttl: expected 1s to",
		`{"items": [], "leases": [{"id":"7","ttl_ms":18446744074710}], "count": 0}`: "ttl: expected 1s to",
		`{"items": [], "leases": [{"ttl_ms":1000}], "count": 0}`:                    "expected an id",
		`{"ledgerkv_backup": 3, "items": [], "count": 0}`:                           "needs a newer release",
	} {
		_, err := checkText(t, file, Options{})
		require.ErrorContains(t, err, want)
	}
}

func TestDamageAtEveryByteIsDetected(t *testing.T) {
	file := sample(t)
	for i := range len(file) {
		_, err := checkText(t, file[:i], Options{})
		require.ErrorContains(t, err, "store.json", "cut at %d", i)
		for _, bit := range []int{0, 1 + i%7} {
			damaged := []byte(file)
			damaged[i] ^= 1 << bit
			_, err := checkText(t, string(damaged), Options{})
			require.ErrorContains(t, err, "store.json", "%q", damaged)
		}
	}
}

func TestBackupCannotLoseItsChecksum(t *testing.T) {
	file := sample(t)
	withoutSum, _, _ := strings.Cut(file, `, "sha256"`)
	for name, edited := range map[string]string{
		"no checksum":       withoutSum + "}",
		"a null checksum":   withoutSum + `, "sha256": null}`,
		"no version":        strings.Replace(file, `"ledgerkv_backup": 2, `, "", 1),
		"a member after it": strings.TrimSuffix(file, "}") + `, "more": false}`,
		"another value":     strings.Replace(file, "700000", "600000", 1),
	} {
		_, err := checkText(t, edited, Options{})
		require.ErrorIs(t, err, ErrChecksum, name)
		_, err = checkText(t, edited, Options{SkipChecksum: true})
		require.NoError(t, err, name)
	}
}

func TestChecksumSurvivesConversionsOfTheText(t *testing.T) {
	file := sample(t)
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(file+"\n", "\n", "\r\n"))) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	for _, converted := range []string{string(wide), "\ufeff" + file, strings.ReplaceAll(file, "\n", "\r")} {
		_, err := checkText(t, converted, Options{})
		require.NoError(t, err)
	}
}

func TestWriteReportsAFailedWrite(t *testing.T) {
	r, w := io.Pipe()
	require.NoError(t, r.Close())
	_, err := Write(t.Context(), fixedItems{}, model.Local, Extras{}, w)
	require.ErrorIs(t, err, io.ErrClosedPipe)
}
