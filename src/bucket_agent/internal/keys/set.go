package keys

import (
	"hash/maphash"
	"slices"
)

// Set remembers the keys of a listing in bounded memory, with 8 bytes for each. When it is full, it
// keeps only a random half of the key space. Call Add, then Seal, then the others.
type Set struct {
	seed     maphash.Seed
	capacity int
	mask     uint64 // The set covers the hashes that have none of these bits.
	hashes   []uint64
	claimed  []uint64 // one bit for each hash
}

func NewSet(capacity int) *Set { return &Set{seed: maphash.MakeSeed(), capacity: capacity} }

func (s *Set) ignores(hash uint64) bool { return hash&s.mask != 0 }

func (s *Set) Add(key string) {
	for len(s.hashes) >= s.capacity {
		s.mask = s.mask<<1 | 1
		s.hashes = slices.DeleteFunc(s.hashes, s.ignores)
	}
	if hash := maphash.String(s.seed, key); !s.ignores(hash) {
		s.hashes = append(s.hashes, hash)
	}
}

func (s *Set) Seal() {
	slices.Sort(s.hashes)
	s.claimed = make([]uint64, len(s.hashes)/64+1)
}

// Has is true for a key that was added, if the set covers it.
func (s *Set) Has(key string) bool {
	_, found := slices.BinarySearch(s.hashes, maphash.String(s.seed, key))
	return found
}

// Claim is like Has, but true only once for each key. Only one goroutine may call it.
func (s *Set) Claim(key string) bool {
	i, found := slices.BinarySearch(s.hashes, maphash.String(s.seed, key))
	if !found || s.claimed[i/64]&(1<<(i%64)) != 0 {
		return false
	}
	s.claimed[i/64] |= 1 << (i % 64)
	return true
}

// Lacks is true only for a key that was certainly not added.
func (s *Set) Lacks(key string) bool {
	hash := maphash.String(s.seed, key)
	_, found := slices.BinarySearch(s.hashes, hash)
	return !found && !s.ignores(hash)
}

// Share returns N if the set covers one key in N.
func (s *Set) Share() uint64 { return s.mask + 1 }
