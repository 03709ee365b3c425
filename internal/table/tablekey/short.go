package tablekey

import "bytes"

// In the short form of a key, the padding of a field is "00" and a letter that counts the further zeros. The form
// needs no types, and keeps the order of any two byte strings, so it also applies to the bounds of a range.
//
// A longer run of zeros sorts earlier if a greater byte follows it, such as a digit, and later otherwise. So the
// letter counts down from 'z' in the first case, and up from 'A' in the second.
const (
	padding = "00"
	// manyZeros stands for maxZeros zeros, whatever follows.
	manyZeros = '_'
	maxZeros  = 26
	zeros     = "00000000000000000000000000"
)

// AppendShort appends the short form of encoded fields.
func AppendShort(out, fields []byte) []byte {
	for len(fields) > 0 {
		field := fields[:fieldBytes(fields)]
		fields = fields[len(field):]
		rest, padded := bytes.CutPrefix(field, []byte(padding))
		if padded {
			count := min(len(rest)-len(bytes.TrimLeft(rest, "0")), maxZeros)
			rest = rest[count:]
			out = append(append(out, padding...), letterFor(count, rest))
		}
		out = append(out, rest...)
	}
	return out
}

func letterFor(count int, rest []byte) byte {
	switch {
	case count == maxZeros:
		return manyZeros
	case len(rest) > 0 && rest[0] > '0':
		return 'z' - byte(count)
	}
	return 'A' + byte(count)
}

// AppendLong is the inverse of AppendShort. It copies a field that is not in the short form.
func AppendLong(out, fields []byte) []byte {
	for len(fields) > 0 {
		field := fields[:fieldBytes(fields)]
		fields = fields[len(field):]
		if count, ok := zerosOf(field); ok {
			out = append(append(out, padding...), zeros[:count]...)
			field = field[len(padding)+1:]
		}
		out = append(out, field...)
	}
	return out
}

// zerosOf returns the count in a short field, if it has one.
func zerosOf(field []byte) (count int, ok bool) {
	if len(field) <= len(padding) || string(field[:len(padding)]) != padding {
		return 0, false
	}
	rest := field[len(padding):]
	switch {
	case 'a' <= rest[0] && rest[0] <= 'z':
		return int('z' - rest[0]), true
	case 'A' <= rest[0] && rest[0] <= 'Z':
		return int(rest[0] - 'A'), true
	}
	return maxZeros, rest[0] == manyZeros
}
