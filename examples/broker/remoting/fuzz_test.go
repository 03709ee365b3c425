package remoting

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"maps"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// frameOf returns a frame with a header and no body.
func frameOf(codec byte, header []byte) []byte {
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(codec)<<24|uint32(len(header)))
	return append(frame, header...)
}

func readerOf(b []byte) *bufio.Reader { return bufio.NewReaderSize(bytes.NewReader(b), 16) }

// requireAllocatesAtMost measures the whole process, so it repeats a measurement that is too high.
func requireAllocatesAtMost(t *testing.T, limit int, do func()) {
	var before, after runtime.MemStats
	for range 3 {
		runtime.ReadMemStats(&before)
		do()
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc <= uint64(limit) {
			return
		}
	}
	t.Fatalf("expected at most %d allocated bytes, found %d", limit, after.TotalAlloc-before.TotalAlloc)
}

// checkFrame checks what holds for any input: memory depends on the bytes that arrived and not on
// those announced, and an accepted frame is the same after it was written and read again.
func checkFrame(t *testing.T, input []byte) {
	var c *Command
	var err error
	var in *bufio.Reader
	charged := 0
	requireAllocatesAtMost(t, 2*smallFrame+128*len(input), func() {
		in = readerOf(input)
		c, err = readCommand(in, func(bytes int) { charged += bytes })
	})
	require.Zero(t, charged, "a frame's charge is released, also after an error")
	if err != nil {
		return
	}
	end, header := 4+int(binary.BigEndian.Uint32(input)), int(binary.BigEndian.Uint32(input[4:])&0xffffff)
	require.Equal(t, input[8+header:end], c.Body)
	var rest bytes.Buffer
	_, _ = in.WriteTo(&rest)
	require.Equal(t, string(input[end:]), rest.String(), "the next frame is untouched")

	held := end - 8 + len(c.Remark)
	for _, f := range c.fields {
		held += len(f.name) + len(f.value)
	}
	require.GreaterOrEqual(t, c.size, held, "a command is charged for what it holds")

	written, err := c.append(nil)
	require.NoError(t, err)
	if len(written)-len(c.Body) > maxHeaderBytes { // escapes can make a header longer
		return
	}
	again, err := readCommand(readerOf(written), func(int) {})
	require.NoError(t, err)
	require.Equal(t, []any{c.Code, c.opaque, c.flag, c.binary, c.Remark, c.Body},
		[]any{again.Code, again.opaque, again.flag, again.binary, again.Remark, again.Body})
	values := maps.Collect(c.Sorted())
	require.Equal(t, values, maps.Collect(again.Sorted()))
	for name, value := range values {
		require.Equal(t, value, c.Get(name), "a signature covers the values that handlers read")
	}
}

// FuzzFrame reads the start of a connection's stream.
func FuzzFrame(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00\x00\x00\x00\x02{}")) // announces 16 MiB
	f.Fuzz(checkFrame)
}

// FuzzBinaryHeader reads a binary header in a valid frame.
func FuzzBinaryHeader(f *testing.F) {
	f.Add(make([]byte, 21))
	f.Fuzz(func(t *testing.T, header []byte) { checkFrame(t, frameOf(1, header)) })
}

// FuzzJSONHeader reads a JSON header in a valid frame. It also checks that readHeader agrees with
// encoding/json on each header that it accepts.
func FuzzJSONHeader(f *testing.F) {
	f.Add([]byte(`{"code":10,"extFields":{"queueId":3,"batch":false,"a":null,"b":[1, "é"]}}`))
	f.Add([]byte(`{"remark":"` + strings.Repeat("\xff", 40) + `"}`))
	f.Fuzz(func(t *testing.T, header []byte) {
		checkFrame(t, frameOf(0, header))
		if fast, ok := readHeader(string(header)); ok {
			var slow jsonHeader
			require.NoError(t, json.Unmarshal(header, &slow))
			require.Equal(t, plain(slow), plain(fast))
		}
	})
}

// Not parallel, because it measures the heap of the process.
func TestAHeaderWithManyEscapesIsChargedForItsMemory(t *testing.T) {
	for name, fields := range map[string]string{
		"many fields":    strings.Repeat(`"\u0001":"\u0001",`, 50_000) + `"a":""`,
		"one long value": `"a":"` + strings.Repeat(`\u0001`, 150_000) + `"`,
	} {
		frame := frameOf(0, []byte(`{"extFields":{`+fields+`}}`))
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		c, err := readCommand(readerOf(frame), func(int) {})
		require.NoError(t, err)
		runtime.GC()
		runtime.ReadMemStats(&after)
		t.Logf("%s: %d bytes used, %d charged", name, int64(after.HeapAlloc-before.HeapAlloc), c.size)
		require.Less(t, int64(after.HeapAlloc-before.HeapAlloc), int64(c.size), name)
		runtime.KeepAlive(frame)
		runtime.KeepAlive(c)
	}
}

func TestARepeatedKeyDoesNotMakeParsingQuadratic(t *testing.T) {
	t.Parallel()
	fastest := func(item string) time.Duration {
		header, least := "{"+strings.Repeat(item, maxHeaderBytes/len(item))+`"code":1}`, time.Hour
		for range 5 {
			began := time.Now()
			_, ok := readHeader(header)
			least = min(least, time.Since(began))
			require.True(t, ok)
		}
		return least
	}
	require.Less(t, fastest(`"extFields":{},`), 100*fastest(`"remark":"abc",`)+50*time.Millisecond)
}
