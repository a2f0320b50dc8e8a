package main

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

var (
	actions  = []string{"refuse", "hold", "hold-reply", "lose-reply", "break", "stall", "flip", "ignore-conditions", "ignore-range"}
	kinds    = []string{"list", "get", "head", "put", "post", "delete", "abort", "other"}
	counters = []string{"all", "bytes", "bytes_up", "in_flight", "peak", "held", "faults"}
)

func (p *proxy) control(writer http.ResponseWriter, command string, request *http.Request) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	err := request.ParseForm()
	form := request.Form
	switch name := form.Get("name"); command {
	case "count":
		if !slices.Contains(kinds, name) && !slices.Contains(counters, name) {
			err = fmt.Errorf("there is no counter %q", name)
		} else if form.Has("key") {
			fmt.Fprintln(writer, p.keys[name][form.Get("key")])
		} else {
			fmt.Fprintln(writer, p.counters[name])
		}
	case "keys":
		for _, key := range slices.Sorted(maps.Keys(p.keys[name])) {
			fmt.Fprintln(writer, p.keys[name][key], key)
		}
	case "reset":
		p.counters = map[string]int64{"in_flight": p.counters["in_flight"], "held": p.counters["held"]}
		clear(p.keys)
	case "delay":
		p.delay, err = time.ParseDuration(form.Get("ms") + "ms")
	case "fault":
		err = p.addFault(form)
	case "clear":
		close(p.cleared)
		p.faults, p.extraKeys, p.cleared = nil, nil, make(chan struct{})
	case "list-also":
		p.extraKeys = append(p.extraKeys, form["key"]...)
	default:
		err = fmt.Errorf("unknown command %q", command)
	}
	if err != nil {
		http.Error(writer, err.Error(), http.StatusBadRequest)
	}
}

func (p *proxy) addFault(form url.Values) error {
	f := &fault{action: form.Get("action"), kind: form.Get("kind"), keyPart: form.Get("key")}
	if _, refuses := refusals[f.action]; !refuses && !slices.Contains(actions, f.action) {
		return fmt.Errorf("unknown action %q", f.action)
	}
	if f.kind != "" && !slices.Contains(kinds, f.kind) {
		return fmt.Errorf("unknown kind %q", f.kind)
	}
	var skipErr, timesErr, fromErr error
	f.fromByte, fromErr = strconv.ParseInt(cmp.Or(form.Get("from"), "0"), 10, 64)
	f.skip, skipErr = strconv.Atoi(cmp.Or(form.Get("skip"), "0"))
	f.times, timesErr = strconv.Atoi(cmp.Or(form.Get("times"), "-1"))
	p.faults = append(p.faults, f)
	return errors.Join(skipErr, timesErr, fromErr)
}

func listedKey(key string, encoded bool) string {
	if encoded {
		return url.QueryEscape(key)
	}
	return html.EscapeString(key)
}
