package testproc

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Listening returns the TCP addresses, as host:port, on which a process listens. It works only on Linux.
func Listening(t testing.TB, pid int) (addresses []string) {
	t.Helper()
	dir := fmt.Sprintf("/proc/%d/", pid)
	files, err := os.ReadDir(dir + "fd")
	if err != nil {
		t.Fatal(err)
	}
	own := map[string]bool{}
	for _, f := range files {
		target, _ := os.Readlink(dir + "fd/" + f.Name()) // It fails for a file that has been closed since.
		own[target] = true
	}
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, err := os.ReadFile(dir + table)
		if err != nil && !os.IsNotExist(err) { // A kernel may lack IPv6.
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			const local, state, inode, listens = 1, 3, 9, "0A"
			fields := strings.Fields(line)
			if fields[state] == listens && own["socket:["+fields[inode]+"]"] {
				addresses = append(addresses, socketAddress(fields[local]))
			}
		}
	}
	// The kernel may repeat a row if other sockets come and go while the table is read.
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// socketAddress converts an address of /proc/net/tcp, whose host consists of words in the machine's byte order.
func socketAddress(text string) string {
	host, port, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(host)
	for i := 0; i < len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	ip, _ := netip.AddrFromSlice(raw)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(ip, uint16(number)).String()
}
