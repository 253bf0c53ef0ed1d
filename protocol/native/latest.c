/* The inner loop of loading a coordinator: finds the last record of each key. Included by module.c after
 * compaction.c. LatestRecords in broker/coordinator/runtime/loader.py documents the Python version.
 */

/* A transaction, as laid out in a Python array. */
typedef struct {
    int64_t producer_id;
    int64_t first_offset;
    int64_t last_offset;
} Transaction;

/* Whether a batch belongs to one of the transactions, which are sorted. */
static int is_in(const Py_buffer *transactions, const Batch *batch)
{
    const Transaction *first = transactions->buf;
    size_t count = (size_t)transactions->len / sizeof *first;
    if (!(batch->attributes & TRANSACTIONAL))
        return 0;
    /* Find the last one that starts at or before the batch. Later transactions and later producers sort after it. */
    while (count > 0) {
        size_t half = count / 2;
        const Transaction *middle = first + half;
        if (middle->producer_id < batch->producer_id ||
            (middle->producer_id == batch->producer_id && middle->first_offset <= batch->base_offset)) {
            if (middle->producer_id == batch->producer_id && batch->base_offset <= middle->last_offset)
                return 1;
            first += half + 1;
            count -= half + 1;
        } else
            count = half;
    }
    return 0;
}

/* Removes a key if it is present. Returns 0 with an exception on failure. */
static int discard(PyObject *dictionary, PyObject *key)
{
    if (PyDict_GetItemWithError(dictionary, key) == NULL)
        return PyErr_Occurred() == NULL;
    return PyDict_DelItem(dictionary, key) == 0;
}

/* Replaces a key's record and moves it to the end. A tombstone also clears the pending record. Returns 0 with an
 * exception on failure. */
static int put_latest(PyObject *committed, PyObject *pending, const Batch *batch, const Seen *seen)
{
    uint64_t timestamp = batch->attributes & LOG_APPEND_TIME
                             ? (uint64_t)batch->max_timestamp
                             : (uint64_t)batch->base_timestamp + (uint64_t)seen->timestamp_delta;
    PyObject *key = nullable_bytes(seen->key, seen->key_length);
    PyObject *value = key == NULL ? NULL : nullable_bytes(seen->value, seen->value_length);
    int64_t length;
    const uint8_t *content = find_own_header((Cursor){seen->headers, seen->end}, &length);
    PyObject *header = value == NULL ? NULL : nullable_bytes(content, length);
    PyObject *record = header == NULL ? NULL
                                      : Py_BuildValue("(LLOO)", (long long)offset_at(batch, seen->offset_delta),
                                                      (long long)timestamp, value, header);
    if (record != NULL)
        PyObject_GC_UnTrack(record); /* It cannot be part of a reference cycle. */
    int is_good = record != NULL && discard(committed, key) && PyDict_SetItem(committed, key, record) == 0 &&
                  (seen->value_length >= 0 || discard(pending, key));
    Py_XDECREF(key);
    Py_XDECREF(value);
    Py_XDECREF(header);
    Py_XDECREF(record);
    return is_good;
}

/* Stores a batch's records from `first_offset` on. Returns 0 if one is malformed or has no key, or -1 with an
 * exception. */
static int put_payload(PyObject *committed, PyObject *pending, const Batch *batch, int64_t first_offset)
{
    Cursor payload = records_of(batch);
    int64_t last_delta = -1;
    for (int64_t left = batch->count; left > 0; left--) {
        Seen seen;
        if (!see_record(&payload, batch, last_delta, &seen) || seen.key_length < 0)
            return 0;
        last_delta = seen.offset_delta;
        if (offset_at(batch, seen.offset_delta) >= first_offset && !put_latest(committed, pending, batch, &seen))
            return -1;
    }
    return batch->count >= 0 && payload.at == payload.end;
}

PyDoc_STRVAR(latest_records_doc,
             "latest_records(committed, pending, batches, next_offset, aborted, undecided, crc32c) -> (bytes taken, next offset,\n"
             "records taken). Stops before a batch that belongs to an undecided transaction, is compressed, of an old format,\n"
             "damaged, or not whole.");

static PyObject *latest_records(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *committed, *pending, *crc32c;
    Py_buffer batches, aborted, undecided;
    Py_ssize_t position = 0;
    long long next_offset, count = 0;
    if (!PyArg_ParseTuple(args, "O!O!y*Ly*y*O", &PyDict_Type, &committed, &PyDict_Type, &pending, &batches, &next_offset,
                          &aborted, &undecided, &crc32c))
        return NULL;
    const uint8_t *start = batches.buf;
    int is_good = 1;
    Cursor rest = {start, start + batches.len};
    Batch batch;
    while (take_batch(&rest, &batch) && batch.magic == 2 && !(batch.attributes & CODEC)) {
        int64_t end_offset = offset_at(&batch, (int64_t)batch.last_offset_delta + 1);
        if (end_offset > next_offset) {
            int counts = !(batch.attributes & CONTROL) && !is_in(&aborted, &batch);
            if ((counts && is_in(&undecided, &batch)) || (is_good = is_sound(crc32c, &batch)) <= 0)
                break;
            if (counts && (is_good = put_payload(committed, pending, &batch, next_offset)) <= 0)
                break;
            next_offset = end_offset;
            count += batch.count;
        }
        position += batch.length + BATCH_PREFIX_BYTES;
    }
    PyBuffer_Release(&batches);
    PyBuffer_Release(&aborted);
    PyBuffer_Release(&undecided);
    return is_good < 0 ? NULL : Py_BuildValue("(nLL)", position, next_offset, count);
}
