// Package informer lists and watches resources with client-go's reflector. It reduces each object as
// it arrives, so that memory does not depend on the size of the full objects.
package informer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

const (
	pageSize = 250
	// requestTimeout limits the request for a page, and the time by which a watch may outlast watchTimeout.
	requestTimeout = time.Minute
	watchTimeout   = 10 * time.Minute
)

// Handler receives the objects of informers, and owns them. Each informer calls it from its own goroutines.
type Handler interface {
	// Replace receives all objects of a scope, at the start and after a gap in the watch.
	Replace(scope cluster.Scope, objects []*object.Object)
	Put(o *object.Object)
	Delete(o *object.Object)
	// SetStatus receives nil when a watch begins, and the error of each failed request.
	SetStatus(scope cluster.Scope, err error)
}

// Informer follows one resource.
type Informer struct {
	Client   rest.Interface
	Resource Resource
	// Namespace is empty for all namespaces.
	Namespace string
	Handler   Handler
}

// Scope returns the scope of the objects of i.
func (i *Informer) Scope() cluster.Scope {
	return cluster.Scope{Kind: i.Resource.Kind, Namespace: i.Namespace}
}

// Run passes objects to the handler until ctx is done. It retries failed requests.
func (i *Informer) Run(ctx context.Context) {
	var silent klog.Logger
	source := pagedSource{&cache.ListWatch{ListWithContextFunc: i.list, WatchFuncWithContext: i.watch}}
	reflector := cache.NewReflectorWithOptions(source, &item{}, store{i}, cache.ReflectorOptions{Name: i.Resource.Name, Logger: &silent})
	reflector.RunWithContext(klog.NewContext(ctx, silent))
}

// pagedSource makes a reflector begin with a list, which all versions of Kubernetes support.
type pagedSource struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported disables streaming lists.
func (pagedSource) IsWatchListSemanticsUnSupported() bool { return true }

func (i *Informer) request() *rest.Request {
	return i.Client.Get().AbsPath(i.Resource.Prefix).NamespaceIfScoped(i.Namespace, i.Namespace != "").Resource(i.Resource.Name)
}

// list ignores the options of the reflector, with which the API server would send all objects at once.
func (i *Informer) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	all := &metainternalversion.List{}
	for {
		if err := i.appendPage(ctx, all); err != nil {
			i.report(ctx, err)
			return nil, err
		}
		if all.Continue == "" {
			return all, nil
		}
	}
}

func (i *Informer) appendPage(ctx context.Context, all *metainternalversion.List) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	body, err := i.request().Param("limit", strconv.Itoa(pageSize)).Param("continue", all.Continue).Stream(ctx)
	if err != nil {
		return err
	}
	defer body.Close()

	all.ListMeta = metav1.ListMeta{}
	page := json.NewDecoder(body)
	if _, err := page.Token(); err != nil {
		return err
	}

	for page.More() {
		key, err := page.Token()
		if err != nil {
			return err
		}

		switch key {
		case "metadata":
			err = page.Decode(&all.ListMeta)
		case "items":
			err = i.appendItems(page, all)
		default:
			err = page.Decode(new(json.RawMessage))
		}
		if err != nil {
			return err
		}
	}

	_, err = page.Token() // fails if the page is incomplete
	return err
}

// appendItems decodes one object at a time, because a page of ConfigMaps can have 250 MiB.
func (i *Informer) appendItems(page *json.Decoder, all *metainternalversion.List) error {
	if start, err := page.Token(); err != nil || start == nil {
		return err
	}

	var data json.RawMessage
	var previous *object.Object
	for page.More() {
		if err := page.Decode(&data); err != nil {
			return err
		}

		o, err := i.Resource.decode(data)
		if err != nil {
			return err
		}
		if o == nil {
			continue
		}

		// The pods of a controller are adjacent.
		o.Share(previous)
		o.DropFieldSets()
		previous = o
		all.Items = append(all.Items, &item{value: o})
	}

	_, err := page.Token()
	return err
}

func (i *Informer) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	limited, cancel := context.WithTimeout(ctx, watchTimeout+requestTimeout)
	body, err := i.request().Param("watch", "true").Param("allowWatchBookmarks", "true").Param("resourceVersion", options.ResourceVersion).
		Param("timeoutSeconds", fmt.Sprint(watchTimeout.Seconds())).Stream(limited)
	i.report(ctx, err)
	if err != nil {
		cancel()
		return nil, err
	}

	d := &decoder{resource: i.Resource, body: body, stream: json.NewDecoder(body), cancel: cancel}
	return watch.NewStreamWatcherWithLogger(klog.FromContext(ctx), d, apierrors.NewClientErrorReporter(500, "GET", "ClientWatchDecoding")), nil
}

func (i *Informer) report(ctx context.Context, err error) {
	if ctx.Err() == nil && !apierrors.IsResourceExpired(err) {
		i.Handler.SetStatus(i.Scope(), err)
	}
}

// item carries an object through a reflector. value is nil for a bookmark or a routine event.
type item struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	value *object.Object
}

// DeepCopyObject implements runtime.Object. A reflector does not modify items.
func (i *item) DeepCopyObject() runtime.Object { return new(*i) }

// decoder implements watch.Decoder.
type decoder struct {
	resource Resource
	body     io.Closer
	stream   *json.Decoder
	cancel   context.CancelFunc
}

// Decode returns the next notification.
func (d *decoder) Decode() (watch.EventType, runtime.Object, error) {
	var event struct {
		Type   watch.EventType
		Object json.RawMessage
	}
	if err := d.stream.Decode(&event); err != nil {
		return "", nil, err
	}
	if event.Type == watch.Error {
		status := &metav1.Status{}
		return event.Type, status, json.Unmarshal(event.Object, status)
	}

	var header struct {
		Metadata struct{ ResourceVersion string }
	}
	err := json.Unmarshal(event.Object, &header)

	out := &item{ObjectMeta: metav1.ObjectMeta{ResourceVersion: header.Metadata.ResourceVersion}}
	if err == nil && event.Type != watch.Bookmark {
		out.value, err = d.resource.decode(event.Object)
	}
	if out.value != nil && event.Type == watch.Deleted {
		out.value.KeepManifest(event.Object)
	}
	return event.Type, out, err
}

// Close ends the watch.
func (d *decoder) Close() {
	d.cancel()
	_ = d.body.Close() // nothing was written
}

// store implements cache.ReflectorStore by calling the handler.
type store struct{ *Informer }

// Add passes on a new object.
func (s store) Add(v any) error { return s.Update(v) }

// Update passes on a changed object.
func (s store) Update(v any) error {
	if o := v.(*item).value; o != nil {
		s.Handler.Put(o)
	}
	return nil
}

// Delete passes on a deleted object.
func (s store) Delete(v any) error {
	if o := v.(*item).value; o != nil {
		s.Handler.Delete(o)
	}
	return nil
}

// Replace passes on a list.
func (s store) Replace(items []any, _ string) error {
	objects := make([]*object.Object, len(items))
	for i, v := range items {
		objects[i] = v.(*item).value
	}

	s.Handler.Replace(s.Scope(), objects)
	return nil
}

// Resync is not called, because the reflector has no resync period.
func (store) Resync() error { return nil }
