/* Parses requests that list partitions: the header, lengths, tagged fields, topics and partitions. These parsers
 * report no errors: they give up on anything unusual, and Python parses the request again.
 */

typedef struct {
    Cursor rest;
    const uint8_t *frame;
    int64_t correlation_id;
    int version;
    int is_flexible;
    int has_topic_ids;
} Request;

/* The supported versions, and the first version of each change in the format. */
typedef struct {
    int lowest;
    int highest;
    int flexible_from;
    int topic_ids_from;
} Versions;

/* Reads the tagged fields, which must be empty. */
static inline int take_no_tags(Request *request)
{
    int64_t count;
    return !request->is_flexible || (take_int(&request->rest, 1, &count) && count == 0);
}

/* Reads a length or a count; -1 is null. It has `size` bytes unless the version is flexible. */
static inline int take_length(Request *request, int size, int64_t *length)
{
    uint64_t value;
    if (!request->is_flexible)
        return take_int(&request->rest, size, length);
    if (!take_unsigned(&request->rest, 32, &value))
        return 0;
    *length = (int64_t)value - 1;
    return 1;
}

/* Reads the header. */
static int open_request(const Py_buffer *frame, const Versions *versions, Request *request)
{
    int64_t api_key, version, client_id_length;
    *request = (Request){.frame = frame->buf, .rest = {frame->buf, (const uint8_t *)frame->buf + frame->len}};
    if (!take_int(&request->rest, 2, &api_key) || !take_int(&request->rest, 2, &version) ||
        !take_int(&request->rest, 4, &request->correlation_id) || !take_int(&request->rest, 2, &client_id_length))
        return 0;
    request->version = (int)version;
    request->is_flexible = version >= versions->flexible_from;
    request->has_topic_ids = version >= versions->topic_ids_from;
    return version >= versions->lowest && version <= versions->highest &&
           take(&request->rest, client_id_length > 0 ? client_id_length : 0) != NULL && take_no_tags(request);
}

typedef int (*TakePartition)(Request *request, PyObject *topic, void *context);

/* Reads topics, calling a function for each partition. With a `response`, each topic is also written there. */
static int take_topics(Request *request, int64_t topics, Response *response, TakePartition take_partition, void *context)
{
    int is_good = topics >= 0, has_ids = request->has_topic_ids;
    for (; is_good && topics > 0; topics--) {
        int64_t size = 16, partitions;
        if (!has_ids && !take_length(request, 2, &size))
            return 0;
        const char *name = (const char *)take(&request->rest, size);
        if (name == NULL || !take_length(request, 4, &partitions) || partitions < 1 ||
            (response != NULL && !put_topic(response, name, (size_t)size, has_ids, partitions)))
            return 0;
        PyObject *topic = has_ids ? PyBytes_FromStringAndSize(name, (Py_ssize_t)size)
                                  : PyUnicode_DecodeUTF8(name, (Py_ssize_t)size, NULL);
        is_good = topic != NULL;
        for (; is_good && partitions > 0; partitions--)
            is_good = take_partition(request, topic, context);
        Py_XDECREF(topic);
        is_good = is_good && take_no_tags(request);
        if (is_good && response != NULL)
            put_no_tags(response);
    }
    return is_good;
}

/* Builds a tuple of numbers, with an optional object before and after them. It steals the reference to the latter.
 * Returns NULL with an exception if memory runs out. */
static PyObject *pack(PyObject *before, const int64_t *numbers, int count, PyObject *behind)
{
    int first = before != NULL;
    PyObject *tuple = PyTuple_New(first + count + (behind != NULL));
    if (tuple == NULL) {
        Py_XDECREF(behind);
        return NULL;
    }
    if (before != NULL)
        PyTuple_SetItem(tuple, 0, Py_NewRef(before));
    if (behind != NULL)
        PyTuple_SetItem(tuple, first + count, behind);
    for (int i = 0; i < count; i++) {
        PyObject *number = PyLong_FromLongLong(numbers[i]);
        if (number == NULL) {
            Py_DECREF(tuple);
            return NULL;
        }
        PyTuple_SetItem(tuple, first + i, number);
    }
    return tuple;
}

/* Appends an item to a list, stealing the reference. Returns 0 if the item is NULL or memory runs out. */
static int add_item(PyObject *list, PyObject *item)
{
    int is_good = item != NULL && PyList_Append(list, item) == 0;
    Py_XDECREF(item);
    return is_good;
}

/* The return value of a function that could not parse a request, for any reason. */
static PyObject *not_plain(void)
{
    PyErr_Clear();
    return Py_NewRef(Py_None);
}
