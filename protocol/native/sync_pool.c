/* Syncs files on threads that never take the GIL (broker/environment/sync_pool.py).
 *
 * A Python thread needs the GIL before and after each sync. While the event loop is busy, it waits for it up to 5 ms each
 * time, and the loop in turn waits for the thread. Here, the threads share only a lock with the loop, which nobody holds
 * during a system call that may block. An eventfd is readable while there are results.
 */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>

static const char SYNC_POOL_NAME[] = "protocol.native.sync_pool";
enum { SYNC_STACK_BYTES = 256 * 1024 };

typedef struct Sync {
    struct Sync *next;
    long long token;
    int fd, error;
    double began_s, duration_s;
} Sync;

typedef struct {
    Sync *first, *last;
} SyncList;

typedef struct {
    pthread_mutex_t lock;
    pthread_cond_t has_work;
    SyncList waiting, running, done; /* Each is in the order of arrival. */
    int unfinished, threads, threads_max, event;
    int is_closed; /* Python has dropped the pool. Its last thread frees it. */
} SyncPool;

static double monotonic_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void append_sync(SyncList *list, Sync *sync)
{
    sync->next = NULL;
    *(list->first == NULL ? &list->first : &list->last->next) = sync;
    list->last = sync;
}

static void remove_sync(SyncList *list, Sync *sync)
{
    Sync *previous = NULL;
    for (Sync *each = list->first; each != sync; each = each->next)
        previous = each;
    *(previous == NULL ? &list->first : &previous->next) = sync->next;
    if (list->last == sync)
        list->last = previous;
}

static void free_syncs(Sync *sync)
{
    while (sync != NULL) {
        Sync *next = sync->next;
        free(sync);
        sync = next;
    }
}

/* Releases the lock, and frees the pool if nobody uses it any more. */
static void leave_sync_pool(SyncPool *pool)
{
    int is_unused = pool->is_closed && pool->threads == 0;
    pthread_mutex_unlock(&pool->lock);
    if (!is_unused)
        return;
    free_syncs(pool->waiting.first);
    free_syncs(pool->done.first);
    close(pool->event);
    pthread_cond_destroy(&pool->has_work);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

static void *serve_syncs(void *argument)
{
    SyncPool *pool = argument;
    pthread_mutex_lock(&pool->lock);
    while (!pool->is_closed) {
        Sync *sync = pool->waiting.first;
        if (sync == NULL) {
            pthread_cond_wait(&pool->has_work, &pool->lock);
            continue;
        }
        remove_sync(&pool->waiting, sync);
        append_sync(&pool->running, sync);
        sync->began_s = monotonic_s();
        pthread_mutex_unlock(&pool->lock);

        int result;
        do
            result = fdatasync(sync->fd);
        while (result < 0 && errno == EINTR);
        sync->error = result < 0 ? errno : 0;
        sync->duration_s = monotonic_s() - sync->began_s;

        pthread_mutex_lock(&pool->lock);
        int is_first_result = pool->done.first == NULL;
        remove_sync(&pool->running, sync);
        append_sync(&pool->done, sync);
        pool->unfinished--;
        if (is_first_result) {
            /* Without the lock, because the loop may preempt this thread at once. */
            pthread_mutex_unlock(&pool->lock);
            eventfd_write(pool->event, 1);
            pthread_mutex_lock(&pool->lock);
        }
    }
    pool->threads--;
    leave_sync_pool(pool);
    return NULL;
}

/* Returns an errno. The thread blocks all signals, so that they reach Python's threads. */
static int start_sync_thread(SyncPool *pool)
{
    pthread_t thread;
    pthread_attr_t attributes;
    sigset_t all, before;
    int error = pthread_attr_init(&attributes);
    if (error != 0)
        return error;
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attributes, SYNC_STACK_BYTES);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&thread, &attributes, serve_syncs, pool);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    if (error == 0)
        pool->threads++;
    return error;
}

static void close_sync_pool(SyncPool *pool)
{
    pthread_mutex_lock(&pool->lock);
    pool->is_closed = 1;
    pthread_cond_broadcast(&pool->has_work);
    leave_sync_pool(pool);
}

static void free_sync_pool(PyObject *capsule)
{
    close_sync_pool(PyCapsule_GetPointer(capsule, SYNC_POOL_NAME));
}

PyDoc_STRVAR(new_sync_pool_doc,
             "new_sync_pool(threads_max) -> (pool, event)\n\n"
             "The descriptor `event` belongs to the pool. Dropping the pool skips the syncs that have not begun.");

static PyObject *new_sync_pool(PyObject *module, PyObject *args)
{
    (void)module;
    int threads_max;
    if (!PyArg_ParseTuple(args, "i", &threads_max))
        return NULL;
    SyncPool *pool = calloc(1, sizeof *pool);
    if (pool == NULL)
        return PyErr_NoMemory();
    if ((pool->event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0) {
        PyErr_SetFromErrno(PyExc_OSError);
        free(pool);
        return NULL;
    }
    pool->threads_max = threads_max;
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->has_work, NULL);
    /* With this first thread, a sync never depends on the start of another. */
    int error = start_sync_thread(pool);
    PyObject *capsule = error == 0 ? PyCapsule_New(pool, SYNC_POOL_NAME, free_sync_pool) : NULL;
    if (capsule != NULL)
        return Py_BuildValue("Ni", capsule, pool->event);
    close_sync_pool(pool);
    errno = error;
    return error == 0 ? NULL : PyErr_SetFromErrno(PyExc_OSError);
}

PyDoc_STRVAR(start_sync_doc, "start_sync(pool, fd, token)\n\nThe descriptor must stay open until `take_syncs` returns the token.");

static PyObject *start_sync(PyObject *module, PyObject *args)
{
    (void)module;
    PyObject *capsule;
    int fd;
    long long token;
    if (!PyArg_ParseTuple(args, "OiL", &capsule, &fd, &token))
        return NULL;
    SyncPool *pool = PyCapsule_GetPointer(capsule, SYNC_POOL_NAME);
    if (pool == NULL)
        return NULL;
    Sync *sync = calloc(1, sizeof *sync);
    if (sync == NULL)
        return PyErr_NoMemory();
    sync->fd = fd;
    sync->token = token;
    pthread_mutex_lock(&pool->lock);
    append_sync(&pool->waiting, sync);
    if (++pool->unfinished > pool->threads && pool->threads < pool->threads_max)
        start_sync_thread(pool); /* After a failure, the sync waits for one of the other threads. */
    pthread_mutex_unlock(&pool->lock);
    pthread_cond_signal(&pool->has_work);
    return Py_NewRef(Py_None);
}

PyDoc_STRVAR(take_syncs_doc, "take_syncs(pool) -> [(token, errno, duration_s)]\n\nReturns each finished sync once.");

static PyObject *take_syncs(PyObject *module, PyObject *capsule)
{
    (void)module;
    SyncPool *pool = PyCapsule_GetPointer(capsule, SYNC_POOL_NAME);
    if (pool == NULL)
        return NULL;
    /* The event is reset first, so that a result that arrives after this call sets it again. */
    eventfd_t count;
    eventfd_read(pool->event, &count);
    pthread_mutex_lock(&pool->lock);
    Sync *done = pool->done.first;
    pool->done.first = NULL;
    pthread_mutex_unlock(&pool->lock);
    PyObject *results = PyList_New(0);
    for (Sync *each = done; each != NULL && results != NULL; each = each->next) {
        PyObject *result = Py_BuildValue("Lid", each->token, each->error, each->duration_s);
        if (result == NULL || PyList_Append(results, result) < 0)
            Py_CLEAR(results);
        Py_XDECREF(result);
    }
    free_syncs(done);
    return results;
}

PyDoc_STRVAR(oldest_sync_s_doc, "oldest_sync_s(pool) -> float\n\nFor how long the oldest running sync has run; 0 if none runs.");

static PyObject *oldest_sync_s(PyObject *module, PyObject *capsule)
{
    (void)module;
    SyncPool *pool = PyCapsule_GetPointer(capsule, SYNC_POOL_NAME);
    if (pool == NULL)
        return NULL;
    pthread_mutex_lock(&pool->lock);
    double age_s = pool->running.first == NULL ? 0 : monotonic_s() - pool->running.first->began_s;
    pthread_mutex_unlock(&pool->lock);
    return PyFloat_FromDouble(age_s);
}
