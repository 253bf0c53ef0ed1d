/* Page cache access: `read_cached` and `read_resident` read cached data, and `send_cached` sends it.
 * storage/files.py has Python versions of the first two; without the third, files are read and then sent.
 */

/* The range of one page cache query. A page is at least 4 KB. */
#define LOOK_BYTES (1024 * 1024)

#ifndef RWF_NOWAIT
/* With old system headers, only the call without flags is available. */
#define preadv2(fd, parts, count, offset, flags) ((void)(flags), preadv(fd, parts, count, offset))
#endif

/* Reads up to `size` bytes at `offset` into an uninitialized object. os.preadv would need a zeroed buffer. */
static PyObject *read_bytes(int fd, Py_ssize_t size, off_t offset, int flags)
{
    PyObject *data = PyBytes_FromStringAndSize(NULL, size);
    if (data == NULL)
        return NULL;
    struct iovec piece = {PyBytes_AsString(data), (size_t)size};
    ssize_t count;
    do
        count = preadv2(fd, &piece, 1, offset, flags);
    while (count < 0 && errno == EINTR);
    if (count < 0) {
        PyErr_SetFromErrno(PyExc_OSError);
        Py_DECREF(data);
        return NULL;
    }
    if (count < size)
        truncate_bytes(&data, count);
    return data;
}

#ifdef RWF_NOWAIT
PyDoc_STRVAR(read_cached_doc, "read_cached(fd, size, offset) -> what the page cache has of it, without waiting for the disk");

static PyObject *read_cached(PyObject *Py_UNUSED(module), PyObject *args)
{
    int fd;
    Py_ssize_t size;
    long long offset;
    if (!PyArg_ParseTuple(args, "inL", &fd, &size, &offset))
        return NULL;
    return read_bytes(fd, size, (off_t)offset, RWF_NOWAIT);
}
#endif

/* A mapping of part of a file, used only for mincore and never read. It may extend past the end of a growing file.
 * For a small read, mapping takes ten times as long as the query, so `read_resident` keeps a small window for each file. */
typedef struct {
    uint8_t *map;
    off_t start;
    size_t length;
} Window;

#define WINDOW_NAME "protocol.native._native.window"
#define WINDOW_BYTES ((size_t)128 * 1024)
/* Together they take 128 MiB of address space. */
#define KEPT_WINDOWS_MAX 1024

static size_t mapped_windows;

static void close_window(Window *window)
{
    if (window->map != NULL) {
        munmap(window->map, window->length);
        mapped_windows--;
    }
    window->map = NULL;
}

static void free_window(PyObject *capsule)
{
    Window *window = PyCapsule_GetPointer(capsule, WINDOW_NAME);
    close_window(window);
    PyMem_Free(window);
}

static int move_window(Window *window, int fd, off_t offset, size_t size)
{
    off_t start = offset - offset % sysconf(_SC_PAGESIZE);
    size_t length = (size_t)(offset - start) + size;
    close_window(window);
    if (length < WINDOW_BYTES)
        length = WINDOW_BYTES;
    void *map = mmap(NULL, length, PROT_READ, MAP_SHARED, fd, start);
    if (map == MAP_FAILED)
        return 0;
    *window = (Window){map, start, length};
    mapped_windows++;
    return 1;
}

/* Under a limit on the address space, every kept window could be the reason why a thread cannot start. */
static int may_keep(const Window *window)
{
    struct rlimit limit;
    return window->length <= WINDOW_BYTES && mapped_windows <= KEPT_WINDOWS_MAX && getrlimit(RLIMIT_AS, &limit) == 0 &&
           limit.rlim_cur == RLIM_INFINITY;
}

static int covers(const Window *window, off_t offset, size_t size)
{
    return window->map != NULL && offset >= window->start && (size_t)(offset - window->start) + size <= window->length;
}

/* Returns the length of the cached prefix of the range, or 0 if that is unknown. The GIL protects the window. */
static size_t cached_in_window(Window *window, int fd, off_t offset, size_t size)
{
    unsigned char resident[LOOK_BYTES / 4096];
    if (!covers(window, offset, size) && !move_window(window, fd, offset, size))
        return 0;
    size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    size_t at = (size_t)(offset - window->start), end = at + size, from = at - at % page_bytes;
    while (from < end) {
        size_t length = end - from < LOOK_BYTES ? end - from : LOOK_BYTES;
        size_t pages = (length + page_bytes - 1) / page_bytes, found = 0;
        if (mincore(window->map + from, length, resident) == 0)
            while (found < pages && resident[found] & 1)
                found++;
        from += found * page_bytes;
        if (found < pages)
            break;
    }
    if (from <= at)
        return 0;
    return from - at < size ? from - at : size;
}

PyDoc_STRVAR(new_window_doc, "new_window() -> what read_resident wants for each file; it is not to outlive the file");

static PyObject *new_window(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(none))
{
    Window *window = PyMem_Calloc(1, sizeof *window);
    if (window == NULL)
        return PyErr_NoMemory();
    PyObject *capsule = PyCapsule_New(window, WINDOW_NAME, free_window);
    if (capsule == NULL)
        PyMem_Free(window);
    return capsule;
}

PyDoc_STRVAR(read_resident_doc,
             "read_resident(window, fd, size, offset) -> as read_cached, where there is no RWF_NOWAIT (overlayfs, NFS, FUSE)");

/* The read blocks if a page is evicted right after the check, which is rare even under memory pressure. */
static PyObject *read_resident(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *capsule;
    int fd;
    Py_ssize_t size;
    long long offset;
    struct stat file;
    if (!PyArg_ParseTuple(args, "OinL", &capsule, &fd, &size, &offset))
        return NULL;
    Window *window = PyCapsule_GetPointer(capsule, WINDOW_NAME);
    if (window == NULL)
        return NULL;
    int was_kept = covers(window, (off_t)offset, (size_t)size);
    Py_ssize_t cached = (Py_ssize_t)cached_in_window(window, fd, (off_t)offset, (size_t)size);
    if (!was_kept && !may_keep(window))
        close_window(window);
    if (cached == 0 && size > 0) {
        if (fstat(fd, &file) < 0)
            return PyErr_SetFromErrno(PyExc_OSError);
        if (offset < file.st_size) {
            errno = EAGAIN;
            return PyErr_SetFromErrno(PyExc_OSError);
        }
    }
    return read_bytes(fd, cached, (off_t)offset, 0);
}

/* Sends bytes on a socket that does not block, and adds how many it took. Returns whether it took all. */
static int send_bytes(int socket, const Py_buffer *bytes, int flags, size_t *taken)
{
    ssize_t count = 0;
    if (bytes->len > 0)
        do
            count = send(socket, bytes->buf, (size_t)bytes->len, MSG_DONTWAIT | MSG_NOSIGNAL | flags);
        while (count < 0 && errno == EINTR);
    if (count > 0)
        *taken += (size_t)count;
    return count == bytes->len;
}

/* Like send_bytes, for a range of a file. It stops at the first page that is not cached. */
static int send_file(int socket, int file, off_t offset, size_t size, size_t *taken)
{
    while (size > 0) {
        size_t piece = size < LOOK_BYTES ? size : LOOK_BYTES;
        Window window = {0};
        size_t cached = cached_in_window(&window, file, offset, piece);
        close_window(&window);
        if (cached == 0)
            return 0;
        ssize_t count;
        Py_BEGIN_ALLOW_THREADS
        do
            count = sendfile(socket, file, &offset, cached);
        while (count < 0 && errno == EINTR);
        Py_END_ALLOW_THREADS
        if (count > 0)
            *taken += (size_t)count;
        if (count != (ssize_t)piece)
            return 0;
        size -= piece;
    }
    return 1;
}

PyDoc_STRVAR(send_cached_doc,
             "send_cached(socket, head, file, offset, size, tail) -> int\n\n"
             "Sends `head`, a range of a file and `tail` on a socket that does not block. Returns how many bytes it took.\n"
             "Sending stops at a full socket, at a page that is not cached, or at an error, which the next write reports.");

static PyObject *send_cached(PyObject *Py_UNUSED(module), PyObject *args)
{
    int socket, file;
    Py_buffer head, tail;
    PyObject *result = NULL;
    long long offset;
    Py_ssize_t size;
    if (!PyArg_ParseTuple(args, "iy*iLny*", &socket, &head, &file, &offset, &size, &tail))
        return NULL;
    if (offset < 0 || size < 0)
        PyErr_SetString(PyExc_ValueError, "negative offset or size");
    else {
        size_t taken = 0;
        if (send_bytes(socket, &head, size ? MSG_MORE : 0, &taken) && send_file(socket, file, (off_t)offset, (size_t)size, &taken))
            send_bytes(socket, &tail, 0, &taken);
        result = PyLong_FromSize_t(taken);
    }
    PyBuffer_Release(&head);
    PyBuffer_Release(&tail);
    return result;
}
