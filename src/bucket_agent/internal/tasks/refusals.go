package tasks

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"trainfs/bucket_agent/internal/protocol"
)

const (
	refusalsMax                        = 1 << 20
	refusalPauseLeast, refusalPauseMax = time.Minute, 6 * time.Hour
)

// refusals remembers the files whose release has failed its check. They stay the coldest ones, so
// each round would otherwise begin with a request for each of them. Thread-safe.
type refusals struct {
	mutex   sync.Mutex
	files   map[uint64]refusal
	sweptAt time.Time
}

type refusal struct {
	until time.Time
	pause time.Duration
}

var refusalSeed = maphash.MakeSeed()

// An export gives the file another key.
func refusalKey(file protocol.File) uint64 {
	return file.Inode ^ maphash.Comparable(refusalSeed, [...]string{file.Origin.Key, file.Origin.Version, file.Origin.ETag})
}

func (r *refusals) has(file protocol.File, now time.Time) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return now.Before(r.files[refusalKey(file)].until)
}

func (r *refusals) add(file protocol.File, now time.Time) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.files == nil {
		r.files = map[uint64]refusal{}
	}
	if now.Sub(r.sweptAt) > time.Hour {
		r.sweptAt = now
		maps.DeleteFunc(r.files, func(_ uint64, each refusal) bool { return now.Sub(each.until) > refusalPauseMax })
	}
	key := refusalKey(file)
	if last, isKnown := r.files[key]; isKnown || len(r.files) < refusalsMax {
		pause := min(max(2*last.pause, refusalPauseLeast), refusalPauseMax)
		r.files[key] = refusal{now.Add(pause), pause}
	}
}
