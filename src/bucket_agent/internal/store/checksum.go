package store

// The checksums that a response can name, and their arithmetic.

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"net/http"
	"strconv"
	"strings"
)

type algorithm struct {
	name, header string
	sizeBytes    int
	newHash      func() hash.Hash
	polynomial   uint64 // of a CRC, with reversed bits; otherwise 0
}

const nvmePolynomial = 0x9a6c9329ac4bc9b5

var (
	castagnoliTable = crc32.MakeTable(crc32.Castagnoli)
	nvmeTable       = crc64.MakeTable(nvmePolynomial)

	crc32c  = &algorithm{"CRC32C", "X-Amz-Checksum-Crc32c", 4, func() hash.Hash { return crc32.New(castagnoliTable) }, crc32.Castagnoli}
	etagMD5 = &algorithm{"MD5", "Etag", md5.Size, md5.New, 0}
	// The cheapest comes first. The ETag is the last resort, because nothing proves that it is a checksum.
	algorithms = []*algorithm{
		crc32c,
		{"CRC32", "X-Amz-Checksum-Crc32", 4, func() hash.Hash { return crc32.NewIEEE() }, crc32.IEEE},
		{"CRC64NVME", "X-Amz-Checksum-Crc64nvme", 8, func() hash.Hash { return crc64.New(nvmeTable) }, nvmePolynomial},
		{"SHA-1", "X-Amz-Checksum-Sha1", sha1.Size, sha1.New, 0},
		{"SHA-256", "X-Amz-Checksum-Sha256", sha256.Size, sha256.New, 0},
	}
)

type checksum struct {
	*algorithm
	value []byte
	parts int // If it is not 0, the value is the checksum of the checksums of that many parts.
}

// parse reads VALUE or VALUE-PARTS, and returns nil for anything else.
func (a *algorithm) parse(text string, decode func(string) ([]byte, error)) *checksum {
	text, suffix, isComposite := strings.Cut(text, "-")
	value, err := decode(text)
	if err != nil || len(value) != a.sizeBytes {
		return nil
	}
	parts := 0
	if isComposite {
		if parts, err = strconv.Atoi(suffix); err != nil || parts < 1 || parts > partsMax {
			return nil
		}
	}
	return &checksum{a, value, parts}
}

// checksumIn returns the best checksum of the whole object, or nil.
func (b *Bucket) checksumIn(header http.Header) *checksum {
	etag := strings.Trim(header.Get(etagMD5.header), `"`)
	if header.Get("Content-Range") == "" { // Otherwise a checksum may be that of the range.
		if found := declaredChecksum(header, etag); found != nil {
			return found
		}
	}
	found := etagMD5.parse(etag, hex.DecodeString)
	if found == nil || b.OpaqueETags || hasOpaqueETag(header, found.parts > 0) {
		return nil
	}
	return found
}

func declaredChecksum(header http.Header, etag string) *checksum {
	for _, line := range header["X-Goog-Hash"] {
		for field := range strings.SplitSeq(line, ",") {
			if text, found := strings.CutPrefix(strings.TrimSpace(field), "crc32c="); found {
				return crc32c.parse(text, base64.StdEncoding.DecodeString)
			}
		}
	}
	for _, a := range algorithms {
		for _, text := range header[a.header] {
			if header.Get("X-Amz-Checksum-Type") == "COMPOSITE" && !strings.Contains(text, "-") {
				_, parts, _ := strings.Cut(etag, "-")
				text += "-" + parts
			}
			if found := a.parse(text, base64.StdEncoding.DecodeString); found != nil {
				return found
			}
		}
	}
	return nil
}

// hasOpaqueETag recognizes the objects whose ETag only looks like an MD5.
func hasOpaqueETag(header http.Header, isMultipart bool) bool {
	switch header.Get("X-Amz-Server-Side-Encryption") {
	case "":
	case "AES256": // Other stores may derive the ETag from the encrypted parts.
		if isMultipart && header.Get("Server") != "AmazonS3" {
			return true
		}
	default:
		return true
	}
	return header.Get("X-Amz-Server-Side-Encryption-Customer-Algorithm") != "" || header.Get("X-Amz-Storage-Class") == "EXPRESS_ONEZONE"
}

// join returns the value for the whole object.
func (c *checksum) join(segments []segment) []byte {
	if c.parts > 0 {
		outer := c.newHash()
		for _, s := range segments {
			outer.Write(s.value)
		}
		return outer.Sum(nil)
	}
	if len(segments) == 1 {
		return segments[0].value
	}
	// CRC(A followed by B) = CRC(A) * x^(bits of B) + CRC(B), modulo the polynomial.
	var total, factor uint64
	var factorBytes int64
	for _, s := range segments {
		if s.Length != factorBytes {
			factor, factorBytes = c.powerOfX(8*s.Length), s.Length
		}
		var padded [8]byte
		copy(padded[8-c.sizeBytes:], s.value)
		total = c.multiply(total, factor) ^ binary.BigEndian.Uint64(padded[:])
	}
	return binary.BigEndian.AppendUint64(nil, total)[8-c.sizeBytes:]
}

// The highest bit of a CRC is the coefficient of x^0.
func (a *algorithm) one() uint64 { return 1 << (8*a.sizeBytes - 1) }

func (a *algorithm) multiply(left, right uint64) (product uint64) {
	for bit := a.one(); bit != 0; bit >>= 1 {
		if left&bit != 0 {
			product ^= right
		}
		right = right>>1 ^ (right&1)*a.polynomial
	}
	return product
}

func (a *algorithm) powerOfX(exponent int64) uint64 {
	power := a.one()
	for square := a.one() >> 1; exponent > 0; square, exponent = a.multiply(square, square), exponent>>1 {
		if exponent&1 != 0 {
			power = a.multiply(power, square)
		}
	}
	return power
}
