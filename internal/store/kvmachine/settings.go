package kvmachine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	settingsAttribute  = 'h' // member → MemberSettings
	settingsSize       = 16  // nanoseconds 8, bytes 8; then the address
	settingsHeaderSize = 8   // kind, member length, address length 2, 0 (4); then the settings and the member
	// maxSettings limits the members with recorded settings, former ones included.
	maxSettings = 256
	// MaxAddressBytes limits MemberSettings.Etcd.
	MaxAddressBytes = 512
)

// MemberSettings are those settings of a member that the others have to know, even while it is down.
// A zero field is not set. The machine only stores them.
type MemberSettings struct {
	// Keep and Bytes limit the history. A negative Keep means no compaction.
	Keep  time.Duration
	Bytes uint64
	// Etcd is the advertised address of its etcd port.
	Etcd string
}

func (m MemberSettings) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, uint64(m.Keep)), m.Bytes)
	return append(dst, m.Etcd...)
}

// decodeSettings reads what append has written. REQUIRES: b has at least settingsSize bytes.
func decodeSettings(b []byte) MemberSettings {
	return MemberSettings{
		time.Duration(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:]), string(b[settingsSize:]),
	}
}

// AppendSettings appends the log entry that records a member's settings to dst. Zero settings remove
// the record. It needs FormatSettings.
// REQUIRES: member has 1 to 255 bytes, and the address at most MaxAddressBytes.
func AppendSettings(dst []byte, member string, settings MemberSettings) []byte {
	dst = appendEnvelope(dst, settingsHeaderSize+settingsSize+len(settings.Etcd)+len(member))
	dst = binary.LittleEndian.AppendUint16(append(dst, commandSettings, uint8(len(member))), uint16(len(settings.Etcd)))
	return append(settings.append(append(dst, 0, 0, 0, 0)), member...)
}

func (r *cursor) settingsCommand() (member string, settings MemberSettings) {
	h := r.take("settings", settingsHeaderSize)
	if h == nil {
		return "", settings
	}
	r.zero("settings", h[4:])
	if h[1] == 0 {
		r.fail("member", "expected one, found none")
	}
	addressBytes := int(binary.LittleEndian.Uint16(h[2:]))
	if addressBytes > MaxAddressBytes {
		r.fail("address", "expected at most %d bytes, found %d", MaxAddressBytes, addressBytes)
	}
	if b := r.take("settings", settingsSize+addressBytes); b != nil {
		settings = decodeSettings(b)
	}
	return string(r.take("member", int(h[1]))), settings
}

// recordSettings stores or removes the settings of a member.
func (s *applier) recordSettings(member string, settings MemberSettings) (refusal any, err error) {
	next := map[string]MemberSettings{}
	maps.Copy(next, RecordedSettings(s.machine))
	var value []byte
	delete(next, member)
	if settings != (MemberSettings{}) {
		next[member], value = settings, settings.append(nil)
	}
	if len(next) > maxSettings {
		return &model.InvalidError{Field: "settings", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected those of at most %d members, found more", maxSettings)}, nil
	}
	if err := setAttribute(s.batch, attributeKey(settingsAttribute, []byte(member)), value); err != nil {
		return nil, err
	}
	s.machine.settings.Store(&next)
	return nil, nil
}

// RecordedSettings returns the recorded settings by member. The map is shared and must not be
// modified. Safe from any goroutine.
func RecordedSettings(m *Machine) map[string]MemberSettings {
	if recorded := m.settings.Load(); recorded != nil {
		return *recorded
	}
	return nil
}
