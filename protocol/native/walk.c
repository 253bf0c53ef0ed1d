/* `walk` and `decode`: the loops over the records of a batch. Their Python versions, walk.walk_pure and
 * record.decode_records_pure, have the same rules and give equal results for every input.
 */

enum { NO_KEY = 1, TIMESTAMP_OUT_OF_RANGE = 2 };

static int add_fault(PyObject **found, long long index, int kind, long long timestamp)
{
    if (*found == NULL && (*found = PyList_New(0)) == NULL)
        return 0;
    PyObject *item = Py_BuildValue("(LiL)", index, kind, timestamp);
    if (item == NULL)
        return 0;
    int failed = PyList_Append(*found, item);
    Py_DECREF(item);
    return !failed;
}

PyDoc_STRVAR(walk_doc,
             "walk(payload, count, base_timestamp, timestamp_min, timestamp_max, require_key, faults_max)\n"
             "-> (fault, index, largest timestamp, broken rules or None); see walk.py");

static PyObject *walk(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer view;
    long long count, base_timestamp, timestamp_min, timestamp_max, faults_max;
    int require_key;
    if (!PyArg_ParseTuple(args, "y*LLLLpL", &view, &count, &base_timestamp, &timestamp_min, &timestamp_max,
                          &require_key, &faults_max))
        return NULL;

    Cursor payload = {view.buf, (const uint8_t *)view.buf + view.len};
    PyObject *found = NULL;
    long long found_count = 0, index;
    int64_t largest = -1;
    int fault = SOUND, failed = 0;
    for (index = 0; index < count; index++) {
        Cursor record;
        int64_t timestamp, key_length;
        fault = take_part(&payload, &record) ? walk_record(&record, index, base_timestamp, &timestamp, &key_length)
                                               : BAD_LENGTH;
        if (fault)
            break;
        if (timestamp > largest)
            largest = timestamp;
        if (found_count < faults_max) {
            int kind = 0;
            if (require_key && key_length < 0)
                kind = NO_KEY;
            else if (timestamp != -1 && (timestamp < timestamp_min || timestamp > timestamp_max))
                kind = TIMESTAMP_OUT_OF_RANGE;
            if (kind) {
                if (!add_fault(&found, index, kind, timestamp)) {
                    failed = 1;
                    break;
                }
                found_count++;
            }
        }
    }
    if (!fault && !failed && payload.at != payload.end) {
        fault = BYTES_REMAIN;
        index = count > 0 ? count : 0;
    }
    PyBuffer_Release(&view);

    PyObject *result = NULL;
    if (!failed) {
        if (fault)
            result = Py_BuildValue("(iLiO)", fault, index, -1, Py_None);
        else
            result = Py_BuildValue("(iiLO)", SOUND, 0, (long long)largest, found == NULL ? Py_None : found);
    }
    Py_XDECREF(found);
    return result;
}

static PyObject *nullable_bytes(const uint8_t *start, int64_t length)
{
    if (length < 0)
        return Py_NewRef(Py_None);
    return PyBytes_FromStringAndSize((const char *)start, (Py_ssize_t)length);
}

/* A list of headers, or NULL with `*malformed` set or an exception. */
static PyObject *decode_headers(Cursor *record, int *malformed)
{
    int64_t count, key_length, value_length;
    const uint8_t *key, *value;
    *malformed = 1;
    if (!take_varint(record, 32, &count) || count < 0 || count > record->end - record->at)
        return NULL;
    PyObject *headers = PyList_New(0);
    if (headers == NULL) {
        *malformed = 0;
        return NULL;
    }
    for (int64_t i = 0; i < count; i++) {
        if (!take_nullable(record, &key, &key_length) || key_length < 0 ||
            !take_nullable(record, &value, &value_length)) {
            Py_DECREF(headers);
            return NULL;
        }
        PyObject *name = PyUnicode_DecodeUTF8((const char *)key, (Py_ssize_t)key_length, "surrogateescape");
        PyObject *content = name == NULL ? NULL : nullable_bytes(value, value_length);
        PyObject *header = content == NULL ? NULL : PyTuple_Pack(2, name, content);
        int failed = header == NULL || PyList_Append(headers, header);
        Py_XDECREF(name);
        Py_XDECREF(content);
        Py_XDECREF(header);
        if (failed) {
            Py_DECREF(headers);
            *malformed = 0;
            return NULL;
        }
    }
    *malformed = record->at != record->end;
    if (*malformed) {
        Py_DECREF(headers);
        return NULL;
    }
    return headers;
}

/* (offset delta, timestamp delta, key, value, headers), or NULL with `*malformed` set or an exception. */
static PyObject *decode_record(Cursor *record, int *malformed)
{
    int64_t delta, offset_delta, key_length, value_length;
    const uint8_t *key, *value;
    *malformed = 1;
    if (take(record, 1) == NULL || !take_varint(record, 64, &delta) || !take_varint(record, 32, &offset_delta) ||
        !take_nullable(record, &key, &key_length) || !take_nullable(record, &value, &value_length))
        return NULL;
    PyObject *headers = decode_headers(record, malformed);
    if (headers == NULL)
        return NULL;
    PyObject *key_bytes = nullable_bytes(key, key_length);
    PyObject *value_bytes = key_bytes == NULL ? NULL : nullable_bytes(value, value_length);
    PyObject *result = value_bytes == NULL ? NULL
                                           : Py_BuildValue("(LLOOO)", (long long)offset_delta, (long long)delta,
                                                           key_bytes, value_bytes, headers);
    Py_DECREF(headers);
    Py_XDECREF(key_bytes);
    Py_XDECREF(value_bytes);
    return result;
}

PyDoc_STRVAR(decode_doc, "decode(payload, count) -> list of raw records, or None if they are malformed; see record.py");

static PyObject *decode(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer view;
    long long count;
    if (!PyArg_ParseTuple(args, "y*L", &view, &count))
        return NULL;
    Cursor payload = {view.buf, (const uint8_t *)view.buf + view.len};
    int malformed = 0;
    PyObject *records = PyList_New(0);
    for (long long index = 0; records != NULL && index < count; index++) {
        Cursor cursor;
        PyObject *record = NULL;
        malformed = !take_part(&payload, &cursor);
        if (!malformed)
            record = decode_record(&cursor, &malformed);
        if (record == NULL || PyList_Append(records, record))
            Py_CLEAR(records);
        Py_XDECREF(record);
    }
    if (records != NULL && payload.at != payload.end) {
        malformed = 1;
        Py_CLEAR(records);
    }
    PyBuffer_Release(&view);
    if (records == NULL && malformed)
        return Py_NewRef(Py_None);
    return records;
}

