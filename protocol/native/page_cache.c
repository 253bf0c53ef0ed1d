/* Page cache access: `read_cached` and `read_resident` read cached data, and `send_cached` sends it.
 * storage/files.py has Python versions of the first two; without the third, files are read and then sent.
 */

/* The range of one page cache query. A page is at least 4 KB. */
#define LOOK_BYTES (1024 * 1024)

/* Returns the length of the cached prefix of the range, or 0 if that is unknown. */
static size_t cached_bytes(int fd, off_t offset, size_t size)
{
    static size_t page_bytes = 0;
    unsigned char resident[LOOK_BYTES / 4096 + 1];
    if (page_bytes == 0)
        page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    size_t before = (size_t)offset % page_bytes;
    size_t length = before + size;
    size_t pages = (length + page_bytes - 1) / page_bytes;
    if (pages > sizeof resident)
        return 0;
    void *map = mmap(NULL, length, PROT_READ, MAP_SHARED, fd, offset - (off_t)before);
    if (map == MAP_FAILED)
        return 0;
    size_t found = 0;
    if (mincore(map, length, resident) == 0)
        while (found < pages && resident[found] & 1)
            found++;
    munmap(map, length);
    size_t bytes = found * page_bytes;
    if (bytes <= before)
        return 0;
    return bytes - before < size ? bytes - before : size;
}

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

/* A mapping of part of a file, used only for mincore and never read. Remapping for each query would take ten times
 * as long as the query. It may extend past the end of a growing file. */
typedef struct {
    uint8_t *map;
    off_t start;
    size_t length;
} Window;

#define WINDOW_NAME "protocol.native._native.window"
#define WINDOW_BYTES ((size_t)64 * 1024 * 1024)

static void close_window(Window *window)
{
    if (window->map != NULL)
        munmap(window->map, window->length);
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
    off_t start = offset - offset % LOOK_BYTES;
    size_t length = (size_t)(offset - start) + size;
    close_window(window);
    if (length < WINDOW_BYTES)
        length = WINDOW_BYTES;
    void *map = mmap(NULL, length, PROT_READ, MAP_SHARED, fd, start);
    if (map == MAP_FAILED)
        return 0;
    *window = (Window){map, start, length};
    return 1;
}

/* Like cached_bytes. */
static size_t cached_in_window(Window *window, int fd, off_t offset, size_t size)
{
    unsigned char resident[LOOK_BYTES / 4096];
    if (window->map == NULL || offset < window->start ||
        (size_t)(offset - window->start) + size > window->length)
        if (!move_window(window, fd, offset, size))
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

/* The read blocks if a page is evicted right after the check, which is rare even under memory pressure. The GIL
 * protects the window. */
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
    Py_ssize_t cached = (Py_ssize_t)cached_in_window(window, fd, (off_t)offset, (size_t)size);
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

static size_t send_file(int socket, int file, off_t offset, size_t size)
{
    size_t taken = 0;
    while (taken < size) {
        size_t piece = size - taken < LOOK_BYTES ? size - taken : LOOK_BYTES;
        size_t cached = cached_bytes(file, offset, piece);
        if (cached == 0)
            break;
        ssize_t count = sendfile(socket, file, &offset, cached);
        if (count < 0 && errno == EINTR)
            continue;
        if (count <= 0)
            break;
        taken += (size_t)count;
        if ((size_t)count < piece)
            break;
    }
    return taken;
}

PyDoc_STRVAR(send_cached_doc,
             "send_cached(socket, head, file, offset, size) -> how many bytes, of head and what the page cache has of the\n"
             "file's, a socket that does not block took at once. What stops it, an error too, the next write will tell.");

static PyObject *send_cached(PyObject *Py_UNUSED(module), PyObject *args)
{
    int socket, file;
    Py_buffer head;
    long long offset;
    Py_ssize_t size;
    if (!PyArg_ParseTuple(args, "iy*iLn", &socket, &head, &file, &offset, &size))
        return NULL;
    if (offset < 0 || size < 0) {
        PyBuffer_Release(&head);
        PyErr_SetString(PyExc_ValueError, "negative offset or size");
        return NULL;
    }
    ssize_t taken = 0;
    Py_BEGIN_ALLOW_THREADS
    if (head.len > 0) {
        do
            taken = send(socket, head.buf, (size_t)head.len, MSG_DONTWAIT | MSG_NOSIGNAL | (size ? MSG_MORE : 0));
        while (taken < 0 && errno == EINTR);
        if (taken < 0)
            taken = 0;
    }
    if (taken == head.len)
        taken += (ssize_t)send_file(socket, file, (off_t)offset, (size_t)size);
    Py_END_ALLOW_THREADS
    PyBuffer_Release(&head);
    return PyLong_FromSsize_t(taken);
}
