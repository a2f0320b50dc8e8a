// Package keys maps the keys of objects to paths. Keys are relative to the configured prefix. Pure.
package keys

import (
	"errors"
	"strings"
	"unicode/utf8"
)

const (
	// Marker is the object with which the agent tests conditional writes. Imports pass over it.
	Marker       = ".trainfs-probe"
	BytesMax     = 1024
	nameBytesMax = 255
)

// Path is where a key appears below the linked directory.
type Path struct {
	Directories []string
	Name        string // empty for a folder marker, whose key ends with a slash
}

// ToPath returns why a key cannot be a path, as words that can follow the key.
func ToPath(key string) (Path, error) {
	switch {
	case len(key) > BytesMax:
		return Path{}, errors.New("it has more than 1024 bytes")
	case !utf8.ValidString(key):
		return Path{}, errors.New("it is not valid UTF-8")
	case strings.Contains(key, "\x00"):
		return Path{}, errors.New("it has a NUL character")
	}
	parts := strings.Split(key, "/")
	last := len(parts) - 1
	for i, part := range parts {
		switch {
		case part == "" && i < last:
			return Path{}, errors.New("it has an empty part")
		case part == "." || part == ".." || part == ".snapshots":
			return Path{}, errors.New("it has the reserved name '" + part + "'")
		case len(part) > nameBytesMax:
			return Path{}, errors.New("it has a part of more than 255 bytes")
		}
	}
	return Path{parts[:last], parts[last]}, nil
}

// Shadows finds the keys like `a` that stand beside `a/b` in a sorted listing. The directory gets
// the name, because it can stand for many objects. Keys such as `a.txt` come between the two, so
// Shadows delays each value until its key's fate is known. Each delayed key is a prefix of the next.
type Shadows[T any] struct {
	Emit    func(value T, isShadowed bool)
	delayed []delayed[T]
}

type delayed[T any] struct {
	key   string
	value T
}

func (s *Shadows[T]) Add(key string, value T) {
	for len(s.delayed) > 0 {
		last := s.delayed[len(s.delayed)-1]
		rest, extends := strings.CutPrefix(key, last.key)
		extends = extends && rest != ""
		if extends && rest[0] < '/' {
			break
		}
		s.delayed = s.delayed[:len(s.delayed)-1]
		s.Emit(last.value, extends && rest[0] == '/')
	}
	s.delayed = append(s.delayed, delayed[T]{key, value})
}

// Flush emits the rest at the end of the listing.
func (s *Shadows[T]) Flush() {
	for _, each := range s.delayed {
		s.Emit(each.value, false)
	}
	s.delayed = nil
}
