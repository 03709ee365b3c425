package backup

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// The member "access" of a backup has lists of these, under the names of sections.
type (
	roleJSON struct {
		Name  string   `json:"name"`
		Rules []string `json:"rules"` // as access.ParseRule reads them
	}
	userJSON struct {
		Name  string   `json:"name"`
		Roles []string `json:"roles"`
	}
	tokenJSON struct {
		Hash    string `json:"sha256"`
		User    string `json:"user"`
		Created string `json:"created,omitempty"`
		Expires string `json:"expires,omitempty"`
		Salt    string `json:"salt,omitempty"`
	}
	userQuotaJSON struct {
		User       string `json:"user"`
		MaxLeases  uint32 `json:"max_leases"`
		MaxWatches uint32 `json:"max_watches"`
		WriteRate  uint64 `json:"write_rate"`
	}
	// authJSON is there only if there are users, but authentication is disabled.
	authJSON struct {
		State string `json:"state"`
	}
	quotaJSON struct {
		Prefix       *string `json:"prefix,omitempty"`
		PrefixBase64 *string `json:"prefix_base64,omitempty"`
		MaxBytes     uint64  `json:"max_bytes"`
		MaxKeys      uint64  `json:"max_keys"`
		Rate         uint32  `json:"rate"`
	}
)

const authDisabled = "disabled"

// section is one kind of records.
type section struct {
	name    string
	records []any
}

func sectionsOf(s *access.State) []section {
	all := []section{{name: "roles"}, {name: "users"}, {name: "tokens"}, {name: "quotas"}, {name: "user_quotas"},
		{name: "authentication"}}
	add := func(i int, record any) { all[i].records = append(all[i].records, record) }
	for _, r := range s.Roles() {
		j := roleJSON{Name: r.Name, Rules: []string{}}
		for _, rule := range r.Rules {
			j.Rules = append(j.Rules, rule.String())
		}
		if r.Name != access.AdminRole {
			add(0, j)
		}
	}
	for _, u := range s.Users() {
		add(1, userJSON{u.Name, append([]string{}, u.Roles...)})
	}
	for _, t := range s.Tokens() {
		j := tokenJSON{hex.EncodeToString(t.Hash[:]), t.User, timeText(t.Created), timeText(t.Expires), ""}
		if t.Salt != [len(t.Salt)]byte{} {
			j.Salt = hex.EncodeToString(t.Salt[:])
		}
		add(2, j)
	}
	for _, q := range s.Quotas() {
		j := quotaJSON{MaxBytes: q.MaxBytes, MaxKeys: q.MaxKeys, Rate: q.Rate}
		j.Prefix, j.PrefixBase64 = text.OrBase64(q.Prefix)
		add(3, j)
	}
	for _, q := range s.UserQuotas() {
		add(4, userQuotaJSON(q))
	}
	if s.HasUsers() && !s.AuthEnabled() {
		add(5, authJSON{authDisabled})
	}
	return all
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339)
}

// writeAccess writes the member "access" and the comma after it, with each record on its own line.
// If there are no records, it writes nothing.
func writeAccess(w *bufio.Writer, state *access.State) error {
	if state == nil || len(state.Records()) == 0 {
		return nil
	}
	records := json.NewEncoder(text.ASCIIWriter{To: w})
	next := `"access": {`
	for _, s := range sectionsOf(state) {
		if len(s.records) == 0 {
			continue
		}
		fmt.Fprintf(w, "%s%q: [\n", next, s.name)
		for i, record := range s.records {
			if i > 0 {
				_ = w.WriteByte(',')
			}
			if err := records.Encode(record); err != nil {
				return err
			}
		}
		next = "], "
	}
	_, err := w.WriteString("]}, ")
	return err
}
