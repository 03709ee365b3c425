package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// addresses is a set of IP addresses.
type addresses []addressRange

// addressRange includes both of its ends.
type addressRange struct{ first, last netip.Addr }

func (set addresses) contain(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return slices.ContainsFunc(set, func(r addressRange) bool { return !a.Less(r.first) && !r.last.Less(a) })
}

// beyondLoopback describes a range that has addresses of other machines, or returns "".
func (set addresses) beyondLoopback() string {
	for _, r := range set {
		switch {
		case r.first.IsLoopback() && r.last.IsLoopback() && r.first.Is4() == r.last.Is4():
		case r.first == r.last:
			return r.first.String()
		default:
			return fmt.Sprintf("%v to %v", r.first, r.last)
		}
	}
	return ""
}

// parseAddresses reads one of RocketMQ's patterns. An empty one matches nothing.
func parseAddresses(pattern string) (addresses, error) {
	switch pattern = strings.TrimSpace(pattern); pattern {
	case "":
		return nil, nil
	case "*", "*.*.*.*", "*:*:*:*:*:*:*:*": // IPv4 addresses sort before IPv6 addresses
		last := netip.MustParseAddr("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff")
		return addresses{{netip.IPv4Unspecified(), last}}, nil
	}
	prefix, list := "", pattern
	if before, after, ok := strings.Cut(pattern, "{"); ok && strings.HasSuffix(after, "}") {
		prefix, list = before, strings.TrimSuffix(after, "}")
	}
	var set addresses
	for item := range strings.SplitSeq(list, ",") {
		r, ok := parseRange(prefix + strings.TrimSpace(item))
		if !ok {
			return nil, fmt.Errorf("expected addresses such as 10.0.0.1, 10.0.*.*, 10.0.1-9.* or 10.0.0.{1,2}, "+
				"found %.60q", pattern)
		}
		set = append(set, r)
	}
	return set, nil
}

// parseRange reads an address in which one part may be "*" or "low-high". Only "*" can follow it.
func parseRange(pattern string) (addressRange, bool) {
	separator, size, highest := ".", 4, "255"
	if strings.Contains(pattern, ":") {
		separator, size, highest = ":", 8, "ffff"
	}
	parts := strings.Split(pattern, separator)
	for strings.HasSuffix(pattern, "*") && !strings.Contains(pattern, "::") && len(parts) < size {
		parts = append(parts, "*")
	}
	lows, highs, open := slices.Clone(parts), slices.Clone(parts), false
	for i, part := range parts {
		low, high, isRange := strings.Cut(part, "-")
		switch {
		case part == "*":
			lows[i], highs[i], open = "0", highest, true
		case open || (isRange && (low == "" || high == "")):
			return addressRange{}, false
		case isRange:
			lows[i], highs[i], open = low, high, true
		}
	}
	first, errFirst := netip.ParseAddr(strings.Join(lows, separator))
	last, errLast := netip.ParseAddr(strings.Join(highs, separator))
	r := addressRange{first.Unmap(), last.Unmap()}
	return r, errFirst == nil && errLast == nil && first.Zone() == "" && !r.last.Less(r.first)
}
