package sim

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Encode returns the plan as one word, so that a shrunk plan can be replayed from the command line.
func (p Plan) Encode() string {
	b, err := json.Marshal(p)
	if err != nil {
		panic("sim: encoding a plan: " + err.Error()) // a plan holds only numbers
	}
	return base64.RawURLEncoding.EncodeToString(squeeze(b))
}

// DecodePlan reads what Encode wrote.
func DecodePlan(word string) (Plan, error) {
	var p Plan
	b, err := base64.RawURLEncoding.DecodeString(word)
	if err == nil {
		b, err = expand(b)
	}
	if err == nil {
		err = json.Unmarshal(b, &p)
	}
	if err == nil {
		err = p.Validate()
	}
	if err != nil {
		return Plan{}, fmt.Errorf("sim: expected a plan as the simulator printed it: %w", err)
	}
	return p, nil
}

// Regression is a regression plan, with a description of the bug that it found.
type Regression struct {
	Says string
	Plan Plan
}

// ReadRegressions parses regression plans. Each is a line as Encode writes it, after a line that begins
// with "# " and says what it found.
func ReadRegressions(text string) ([]Regression, error) {
	var all []Regression
	told := ""
	for _, line := range strings.Split(text, "\n") {
		if says, comment := strings.CutPrefix(line, "# "); comment || line == "" {
			told = says
			continue
		}
		p, err := DecodePlan(line)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", told, err)
		}
		all = append(all, Regression{told, p})
	}
	return all, nil
}

// Validate returns an error if the plan can't be run.
func (p Plan) Validate() error {
	switch {
	case p.WrongClock < 0 || p.WrongClock > p.Nodes:
		return fmt.Errorf("sim: expected the wrong clock on one of %d nodes, found %d", p.Nodes, p.WrongClock)
	case p.Nodes < 1 || p.Nodes > 9 || len(p.Skew) != p.Nodes:
		return fmt.Errorf("sim: expected 1 to 9 nodes and a skew for each, found %d and %d", p.Nodes, len(p.Skew))
	case p.Upgraded < 0:
		return fmt.Errorf("sim: expected 0 or more upgraded founders, found %d", p.Upgraded)
	case p.Spares < 0 || p.Spares > 9:
		return fmt.Errorf("sim: expected 0 to 9 nodes to be added, found %d", p.Spares)
	case p.Quiet != 0 && p.Quiet < 75*time.Millisecond:
		return fmt.Errorf("sim: expected silence after a heartbeat's interval at least, or 0 for the default, found %v",
			p.Quiet)
	case p.Length <= 0 || p.Tick <= 0 || p.Think <= 0 || p.Profile.Jitter <= 0 ||
		p.Profile.LagFor <= 0 || p.Profile.SlowFor <= 0:
		return fmt.Errorf(
			"sim: expected times above 0, found a length of %v, ticks of %v, a pause of %v, and the profile %+v",
			p.Length, p.Tick, p.Think, p.Profile)
	case p.Clients < 1 || p.Keys < 1:
		return fmt.Errorf("sim: expected at least one client and one key, found %d and %d", p.Clients, p.Keys)
	case p.Streams.Count < 0 || (p.Streams.Turnover && p.Spares < p.Nodes):
		return fmt.Errorf("sim: expected 0 or more streams, and a spare for each node in a turnover, found %+v and %d",
			p.Streams, p.Spares)
	case p.Lease < 0 || p.Lease > electionTimeout || (p.Lease > 0 && p.Lease < 100*time.Millisecond):
		return fmt.Errorf("sim: expected no leases, or some of 100 ms to %v, found %v", electionTimeout, p.Lease)
	}
	for _, skew := range p.Skew {
		if skew <= -1_000_000 || (p.Lease > 0 && (skew > mostSkew || skew < -mostSkew)) {
			return fmt.Errorf("sim: expected a skew above -1,000,000 ppm, and with leases of at most %d, found %d",
				mostSkew, skew)
		}
	}
	for i, f := range p.Faults {
		if f.Kind >= faultKinds || f.At < 0 || f.For < 0 || (f.For == 0 && pace[f.Kind].most > 0) {
			return fmt.Errorf("sim: fault %d can't be: %+v", i, f)
		}
	}
	if p.Network != nil {
		return p.Network.validate(p.Nodes+p.Spares, p.Clients)
	}
	return nil
}

// MarshalText writes a kind by name, so that encoded plans survive a reordering of the kinds.
func (k FaultKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalJSON reads a kind by name or, in older encoded plans, by number.
func (k *FaultKind) UnmarshalJSON(b []byte) error {
	var name string
	if json.Unmarshal(b, &name) != nil {
		var number uint8
		err := json.Unmarshal(b, &number)
		*k = FaultKind(number)
		return err
	}
	at := slices.Index(faultNames[:], name)
	if at < 0 {
		return fmt.Errorf("there is no fault %q", name)
	}
	*k = FaultKind(at)
	return nil
}

// squeeze and expand compress and decompress with DEFLATE, so that a plan fits on a line.
func squeeze(b []byte) []byte {
	var out bytes.Buffer
	w, err := flate.NewWriter(&out, flate.BestCompression)
	if err == nil {
		_, err = w.Write(b)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		panic("sim: compressing a plan: " + err.Error()) // writing to memory can't fail
	}
	return out.Bytes()
}

func expand(b []byte) ([]byte, error) {
	const most = 1 << 20
	return io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b)), most))
}
