/* The fast paths for fetches: `read_fetch` parses the request, `skip_batches` finds the requested offset, and
 * `write_fetched` encodes the response. A follower checks its records with `read_replicated`.
 */

static const Versions FETCH_VERSIONS = {.lowest = 11, .highest = 18, .flexible_from = 12, .topic_ids_from = 13};

enum { REPLICA_STATE_FROM = 15, REPLICA_STATE_TAG = 1, REPLICA_STATE_BYTES = 13, CONSUMER = -1 };

/* Reads one requested partition. */
static int take_asked(Request *request, PyObject *topic, void *asked)
{
    int64_t partition, leader_epoch, offset, last_epoch = -1, log_start_offset, max_bytes;
    Cursor *rest = &request->rest;
    if (!take_int(rest, 4, &partition) || !take_int(rest, 4, &leader_epoch) || !take_int(rest, 8, &offset) ||
        (request->is_flexible && !take_int(rest, 4, &last_epoch)) ||
        !take_int(rest, 8, &log_start_offset) || !take_int(rest, 4, &max_bytes) || !take_no_tags(request))
        return 0;
    int64_t numbers[] = {leader_epoch, offset, log_start_offset, max_bytes, last_epoch};
    PyObject *key = pack(topic, &partition, 1, NULL);
    int is_good = key != NULL && add_item(asked, pack(key, numbers, 5, NULL));
    Py_XDECREF(key);
    return is_good;
}

/* Reads the request's tagged fields: none, or only the id and broker epoch of a follower. */
static int take_replica_state(Request *request, int64_t *id, int64_t *epoch)
{
    int64_t count, tag, size;
    Cursor *rest = &request->rest;
    if (request->version < REPLICA_STATE_FROM)
        return take_no_tags(request);
    if (!take_int(rest, 1, &count))
        return 0;
    return count == 0 || (count == 1 && take_int(rest, 1, &tag) && tag == REPLICA_STATE_TAG &&
                          take_int(rest, 1, &size) && size == REPLICA_STATE_BYTES && take_int(rest, 4, id) &&
                          *id >= 0 && take_int(rest, 8, epoch) && take_no_tags(request));
}

PyDoc_STRVAR(read_fetch_doc, "read_fetch(frame) -> Fetch, as in _native.pyi; None if anything is unusual.");

static PyObject *read_fetch(PyObject *Py_UNUSED(module), PyObject *object)
{
    Py_buffer frame;
    if (PyObject_GetBuffer(object, &frame, PyBUF_SIMPLE))
        return NULL;
    Request request;
    PyObject *asked = PyList_New(0), *result = NULL;
    Cursor *rest = &request.rest;
    int64_t replica_id = CONSUMER, max_wait_ms, min_bytes, max_bytes, isolation_level, session_id, epoch, topics;
    int64_t forgotten, rack_size, replica_epoch = -1;
    const uint8_t *rack;
    if (asked != NULL && open_request(&frame, &FETCH_VERSIONS, &request) &&
        (request.version >= REPLICA_STATE_FROM || take_int(rest, 4, &replica_id)) && replica_id == CONSUMER &&
        take_int(rest, 4, &max_wait_ms) && take_int(rest, 4, &min_bytes) && take_int(rest, 4, &max_bytes) &&
        take_int(rest, 1, &isolation_level) && take_int(rest, 4, &session_id) && take_int(rest, 4, &epoch) &&
        take_length(&request, 4, &topics) && take_topics(&request, topics, NULL, take_asked, asked) &&
        take_length(&request, 4, &forgotten) && forgotten == 0 && take_length(&request, 2, &rack_size) &&
        rack_size <= INT16_MAX && (rack = take(rest, rack_size)) != NULL &&
        take_replica_state(&request, &replica_id, &replica_epoch))
        result = Py_BuildValue("(iiiiiiOiLN)", (int)max_wait_ms, (int)min_bytes, (int)max_bytes, (int)isolation_level,
                               (int)session_id, (int)epoch, asked, (int)replica_id, (long long)replica_epoch,
                               PyUnicode_DecodeUTF8((const char *)rack, (Py_ssize_t)rack_size, NULL));
    Py_XDECREF(asked);
    PyBuffer_Release(&frame);
    return result == NULL ? not_plain() : result;
}

PyDoc_STRVAR(skip_batches_doc,
             "skip_batches(data, offset, size_max) -> how many bytes of batches lie before the one that has the offset. -1 if they\n"
             "are unusual, or if that one is the first and has more than size_max bytes, begins after the offset, or may have\n"
             "no record from the offset on.");

/* The data starts with a batch, and may end within one. */
static PyObject *skip_batches(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer data;
    long long offset, size_max, skipped = -1;
    if (!PyArg_ParseTuple(args, "y*LL", &data, &offset, &size_max))
        return NULL;
    Cursor rest = {data.buf, (const uint8_t *)data.buf + data.len};
    const uint8_t *header = take(&rest, BATCH_HEADER_BYTES);
    for (long long at = 0; header != NULL; header = take(&rest, BATCH_HEADER_BYTES)) {
        Batch batch = read_header(header);
        long long size = (long long)batch.length + BATCH_PREFIX_BYTES;
        int has_offset = (int64_t)((uint64_t)batch.base_offset + (uint64_t)batch.last_offset_delta) >= offset;
        /* A damaged index can lead too far. */
        int is_unusable = size > size_max || batch.base_offset > offset ||
                          (int64_t)((uint64_t)batch.base_offset + (uint64_t)batch.count) <= offset;
        if (batch.magic != 2 || size < BATCH_HEADER_BYTES || (has_offset && at == 0 && is_unusable)) {
            skipped = -1;
            break;
        }
        skipped = has_offset ? at : at + size;
        if (has_offset || take(&rest, size - BATCH_HEADER_BYTES) == NULL)
            break;
        at = skipped;
    }
    PyBuffer_Release(&data);
    return PyLong_FromLongLong(skipped);
}

PyDoc_STRVAR(read_replicated_doc,
             "read_replicated(records, offset, leader_epoch, crc32c) -> a NextBatch for each batch, whose last field has the\n"
             "transactional and control flags. None unless all are whole, sound, of that epoch, and follow from the offset on.");

static PyObject *read_replicated(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer data;
    long long offset;
    int leader_epoch;
    PyObject *crc32c;
    if (!PyArg_ParseTuple(args, "y*LiO", &data, &offset, &leader_epoch, &crc32c))
        return NULL;
    Cursor rest = {data.buf, (const uint8_t *)data.buf + data.len};
    PyObject *batches = PyList_New(0);
    int is_good = batches != NULL;
    while (is_good && rest.at < rest.end) {
        Batch batch;
        is_good = take_batch(&rest, &batch) && batch.magic == 2 && batch.base_offset == offset &&
                  (int32_t)read_big(batch.header + BATCH_PREFIX_BYTES, 4) == leader_epoch && batch.count > 0 &&
                  batch.last_offset_delta == batch.count - 1 &&
                  (!(batch.attributes & CONTROL) || (batch.attributes == (CONTROL | TRANSACTIONAL) && batch.count == 1 &&
                                                     batch.base_timestamp == batch.max_timestamp)) &&
                  is_sound(crc32c, &batch) == 1;
        if (!is_good)
            break;
        int64_t numbers[] = {batch.header - (const uint8_t *)data.buf, rest.at - batch.header, batch.count,
                             batch.producer_id, batch.producer_epoch, batch.base_sequence, batch.max_timestamp,
                             batch.attributes & (CONTROL | TRANSACTIONAL)};
        is_good = add_item(batches, pack(NULL, numbers, 8, NULL));
        offset = offset_at(&batch, batch.count);
    }
    PyBuffer_Release(&data);
    if (is_good)
        return batches;
    Py_XDECREF(batches);
    return not_plain();
}

/* A response under construction. Small records are copied into it. Larger ones become separate parts, which is
 * cheaper than copying. */
typedef struct {
    Response response;
    PyObject *parts;
    size_t part_start;
    uint64_t bytes_apart;
} Fetched;

enum { COPIED_RECORDS_MAX = 4096 };

/* Ends the current part. */
static int end_part(Fetched *fetched)
{
    const uint8_t *start = fetched->response.start + fetched->part_start;
    size_t size = fetched->response.used - fetched->part_start;
    fetched->part_start = fetched->response.used;
    return add_item(fetched->parts, PyBytes_FromStringAndSize((const char *)start, (Py_ssize_t)size));
}

static inline int64_t int_of(PyObject *tuple, int field)
{
    return PyLong_AsLongLong(PyTuple_GetItem(tuple, field));
}

/* Writes one partition: (topic, partition, high watermark, last stable offset, log start offset, size, records). */
static int put_fetched(Fetched *fetched, PyObject *found, int is_committed)
{
    Response *response = &fetched->response;
    PyObject *records = PyTuple_GetItem(found, 6);
    int64_t size = int_of(found, 5);
    if (records == NULL || size < 0 || !make_room(response, FIELDS_BYTES_MAX + COPIED_RECORDS_MAX))
        return 0;
    put_int(response, 4, int_of(found, 1));
    put_int(response, 2, 0);
    for (int field = 2; field < 5; field++)
        put_int(response, 8, int_of(found, field));
    put_length(response, 4, is_committed ? 0 : -1); /* aborted transactions */
    put_int(response, 4, -1);                       /* preferred read replica */
    put_length(response, 4, size);
    if (size < COPIED_RECORDS_MAX && PyBytes_Check(records) && PyBytes_Size(records) == size)
        put_bytes(response, PyBytes_AsString(records), (size_t)size);
    else if (!end_part(fetched) || PyList_Append(fetched->parts, records))
        return 0;
    else
        fetched->bytes_apart += (uint64_t)size;
    put_no_tags(response);
    return PyErr_Occurred() == NULL;
}

/* Returns the number of consecutive partitions, from `first` on, that belong to one topic. */
static Py_ssize_t count_of_topic(PyObject *found, Py_ssize_t first)
{
    PyObject *topic = PyTuple_GetItem(PyList_GetItem(found, first), 0);
    Py_ssize_t next = first + 1;
    for (; topic != NULL && next < PyList_Size(found); next++) {
        PyObject *other = PyTuple_GetItem(PyList_GetItem(found, next), 0);
        if (other != topic && (other == NULL || PyObject_RichCompareBool(other, topic, Py_EQ) != 1))
            break;
    }
    return next - first;
}

/* Writes all topics with their partitions. */
static int put_topics(Fetched *fetched, PyObject *found, int is_committed)
{
    Py_ssize_t first = 0, topics = 0, count = PyList_Size(found);
    for (; first < count; first += count_of_topic(found, first))
        topics++;
    put_length(&fetched->response, 4, topics);
    for (first = 0; first < count;) {
        PyObject *topic = PyTuple_GetItem(PyList_GetItem(found, first), 0);
        Py_ssize_t next = first + count_of_topic(found, first), size;
        if (topic == NULL)
            return 0;
        int is_id = PyBytes_Check(topic);
        const char *name = is_id ? PyBytes_AsString(topic) : PyUnicode_AsUTF8AndSize(topic, &size);
        if (is_id)
            size = PyBytes_Size(topic);
        if (name == NULL || !put_topic(&fetched->response, name, (size_t)size, is_id, next - first))
            return 0;
        for (; first < next; first++)
            if (!put_fetched(fetched, PyList_GetItem(found, first), is_committed))
                return 0;
        if (!make_room(&fetched->response, FIELDS_BYTES_MAX))
            return 0;
        put_no_tags(&fetched->response);
    }
    return 1;
}

PyDoc_STRVAR(write_fetched_doc,
             "write_fetched(version, correlation id, session id, whether read_committed, found) -> the parts of the response. Found is\n"
             "(topic, partition, high watermark, last stable offset, log start offset, size, records) of partitions.");

static PyObject *write_fetched(PyObject *Py_UNUSED(module), PyObject *args)
{
    int version, correlation_id, session_id, is_committed;
    PyObject *found;
    if (!PyArg_ParseTuple(args, "iiipO!", &version, &correlation_id, &session_id, &is_committed, &PyList_Type, &found))
        return NULL;
    Fetched fetched = {.parts = PyList_New(0)};
    Response *response = &fetched.response;
    int is_good = 0;
    if (fetched.parts != NULL && begin_response(response, version >= FETCH_VERSIONS.flexible_from, correlation_id)) {
        put_int(response, 4, 0); /* throttle time */
        put_int(response, 2, 0);
        put_int(response, 4, session_id);
        is_good = put_topics(&fetched, found, is_committed);
    }
    if (is_good) {
        put_no_tags(response);
        is_good = response->used == fetched.part_start || end_part(&fetched);
    }
    if (is_good) {
        /* The first part is new and unshared, so it may be modified. */
        char *size = PyBytes_AsString(PyList_GetItem(fetched.parts, 0));
        write_big((uint8_t *)size, 4, response->used - 4 + fetched.bytes_apart);
    }
    PyMem_Free(response->start);
    if (!is_good)
        Py_CLEAR(fetched.parts);
    return fetched.parts;
}
