package tasks

import (
	"sync"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

type entry struct {
	store.Object
	path keys.Path
}

// batch has files of one directory, or none for a folder marker.
type batch struct {
	key       string                 // of the directory
	directory func() (uint64, error) // creates it and its parents, once
	entries   []entry
}

// batcher groups a listing by directory. It keeps only the directories on the path of the last key,
// because a sorted listing never returns to another one. Any other order merely makes more batches.
type batcher struct {
	mkdir func(parent uint64, name, key string) (uint64, error)
	send  func(batch)
	open  []*openDirectory // starts with the linked directory
}

type openDirectory struct {
	batch
	name     string
	names    map[string]bool // of the entries
	isMarked bool
}

func newBatcher(top uint64, mkdir func(uint64, string, string) (uint64, error), send func(batch)) *batcher {
	first := &openDirectory{batch: batch{directory: func() (uint64, error) { return top, nil }}, names: map[string]bool{}}
	return &batcher{mkdir, send, []*openDirectory{first}}
}

func (b *batcher) add(each entry) {
	for i, name := range each.path.Directories {
		if i+1 < len(b.open) && b.open[i+1].name == name {
			continue
		}
		b.leave(i + 1)
		parent, key := b.open[i].directory, b.open[i].key+name+"/"
		create := sync.OnceValues(func() (uint64, error) {
			inode, err := parent()
			if err != nil {
				return 0, err
			}
			return b.mkdir(inode, name, key)
		})
		b.open = append(b.open, &openDirectory{batch: batch{key: key, directory: create}, name: name, names: map[string]bool{}})
	}
	b.leave(len(each.path.Directories) + 1)
	directory := b.open[len(b.open)-1]
	if each.path.Name == "" {
		directory.isMarked = true
	} else if !directory.names[each.path.Name] {
		directory.names[each.path.Name] = true
		directory.entries = append(directory.entries, each)
	}
	if len(directory.entries) == protocol.ImportsMax {
		b.flush(directory)
	}
}

func (b *batcher) flush(directory *openDirectory) {
	if len(directory.entries) > 0 || directory.isMarked {
		b.send(directory.batch)
	}
	directory.entries, directory.isMarked = nil, false
	clear(directory.names)
}

// leave sends what is left of all but the first `depth` open directories.
func (b *batcher) leave(depth int) {
	for _, directory := range b.open[depth:] {
		b.flush(directory)
	}
	b.open = b.open[:depth]
}
