package metrics

import (
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
)

// objects are the parts of a status that a metric has one sample for, such as the real servers.
type objects[T any] struct {
	labels []string                      // the names of the labels
	each   func(*api.Status, visitor[T]) // calls the visitor once for each object in the status
}

// visitor is called with an object and the values of its labels.
type visitor[T any] func(object T, labels ...string)

// gauge returns a metric with one sample for each object. The function value computes that sample.
func (o objects[T]) gauge(name, help string, value func(T) float64) family {
	collect := func(s *api.Status, out emit) {
		o.each(s, func(object T, labels ...string) {
			const noSuffix = ""
			out(noSuffix, value(object), labels...)
		})
	}
	return family{name: name, kind: "gauge", help: help, labels: o.labels, collect: collect}
}

// counter is like gauge, for a value that only increases.
func (o objects[T]) counter(name, help string, value func(T) float64) family {
	f := o.gauge(name, help, value)
	f.kind = "counter"
	return f
}

// within returns the objects that the function find visits in each parent. Each object has the labels of its parent,
// followed by its own labels.
func within[P, T any](parents objects[P], find func(P, visitor[T]), labels ...string) objects[T] {
	each := func(s *api.Status, visit visitor[T]) {
		parents.each(s, func(parent P, inherited ...string) {
			find(parent, func(object T, own ...string) {
				values := append(slices.Clip(inherited), own...)
				visit(object, values...)
			})
		})
	}
	return objects[T]{labels: slices.Concat(parents.labels, labels), each: each}
}

// listed returns the elements of a list in each parent.
func listed[P, T any](parents objects[P], list func(P) []T) objects[*T] {
	return within(parents, func(parent P, visit visitor[*T]) {
		for _, object := range list(parent) {
			visit(&object)
		}
	})
}

// keyed returns the values of a map in each parent, in a stable order. The key is their label.
func keyed[P, T any](parents objects[P], values func(P) map[string]T, label string) objects[T] {
	visitValues := func(parent P, visit visitor[T]) {
		m := values(parent)
		for _, key := range slices.Sorted(maps.Keys(m)) {
			visit(m[key], key)
		}
	}
	return within(parents, visitValues, label)
}

// optional returns one part of each parent, and skips the parents in which that part is nil.
func optional[P, T any](parents objects[P], part func(P) *T) objects[*T] {
	return within(parents, func(parent P, visit visitor[*T]) {
		if object := part(parent); object != nil {
			visit(object)
		}
	})
}

// where returns the objects that meet a condition.
func (o objects[T]) where(condition func(T) bool) objects[T] {
	return within(o, func(object T, visit visitor[T]) {
		if condition(object) {
			visit(object)
		}
	})
}

// labelled returns the objects with more labels. The parameter labels names them, and the function values returns their
// values for an object, in the same order.
func (o objects[T]) labelled(values func(T) []string, labels ...string) objects[T] {
	visitWithLabels := func(object T, visit visitor[T]) {
		visit(object, values(object)...)
	}
	return within(o, visitWithLabels, labels...)
}
