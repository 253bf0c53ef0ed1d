/* Decodes any message by its table. It reports no errors: it gives up on malformed data, invalid UTF-8 and unknown
 * tagged fields, and protocol/decoder.py reads the message again. The functions return a new reference or NULL.
 */

typedef struct {
    Cursor rest;
    PyObject *data; /* records are slices of it */
    const uint8_t *start;
    int64_t elements_left; /* limits the time and memory for all arrays together */
} Reader;

static PyObject *take_struct(Reader *reader, const Table *table);

/* Reads a length or a count, which is negative for null. It has `size` bytes unless it is compact. */
static inline int take_prefix(Reader *reader, const Field *field, int size, int64_t *length)
{
    uint64_t value;
    if (!field->is_compact)
        return take_int(&reader->rest, size, length);
    if (!take_unsigned(&reader->rest, 32, &value))
        return 0;
    *length = (int64_t)value - 1;
    return 1;
}

static inline PyObject *null_if(int is_allowed)
{
    return is_allowed ? Py_NewRef(Py_None) : NULL;
}

static PyObject *take_sized(Reader *reader, const Field *field, int is_nullable)
{
    int64_t length;
    if (!take_prefix(reader, field, field->type == STRING ? 2 : 4, &length))
        return NULL;
    if (length < 0)
        return null_if(is_nullable);
    const uint8_t *at = take(&reader->rest, length);
    if (at == NULL)
        return NULL;
    if (field->type == STRING)
        return length > STRING_BYTES_MAX ? NULL : PyUnicode_DecodeUTF8((const char *)at, (Py_ssize_t)length, NULL);
    if (field->type == BYTES)
        return PyBytes_FromStringAndSize((const char *)at, (Py_ssize_t)length);
    return PySequence_GetSlice(reader->data, at - reader->start, reader->rest.at - reader->start);
}

static PyObject *take_nullable_struct(Reader *reader, const Field *field)
{
    int64_t marker;
    if (!take_int(&reader->rest, 1, &marker))
        return NULL;
    if (marker == (field->presence == TAGGED ? 0 : -1))
        return Py_NewRef(Py_None);
    return marker == 1 ? take_struct(reader, field->element) : NULL;
}

/* Reads the value of a field that is no array, or one element of an array. */
static inline PyObject *take_value(Reader *reader, const Field *field, int is_nullable)
{
    if (field->type == STRUCT)
        return is_nullable ? take_nullable_struct(reader, field) : take_struct(reader, field->element);
    if (field->type >= STRING)
        return take_sized(reader, field, is_nullable);
    const uint8_t *at = take(&reader->rest, field->size);
    if (at == NULL)
        return NULL;
    if (field->type == SIGNED)
        return PyLong_FromLongLong(read_signed(at, field->size));
    if (field->type == UUID)
        return PyBytes_FromStringAndSize((const char *)at, field->size);
    union {
        uint64_t bits;
        double real;
    } number = {read_big(at, field->size)};
    if (field->type == FLOAT)
        return PyFloat_FromDouble(number.real);
    return field->type == BOOL ? PyBool_FromLong(number.bits != 0) : PyLong_FromUnsignedLongLong(number.bits);
}

static PyObject *take_array(Reader *reader, const Field *field)
{
    int64_t count;
    if (!take_prefix(reader, field, 4, &count))
        return NULL;
    if (count < 0)
        return null_if(field->is_nullable);
    if (count > reader->rest.end - reader->rest.at || (reader->elements_left -= count) < 0)
        return NULL;
    PyObject *list = PyList_New((Py_ssize_t)count);
    for (Py_ssize_t i = 0; list != NULL && i < count; i++) {
        PyObject *item = take_value(reader, field, 0);
        if (item == NULL || PyList_SetItem(list, i, item) < 0)
            Py_CLEAR(list);
    }
    return list;
}

static inline PyObject *take_field(Reader *reader, const Field *field)
{
    return field->is_array ? take_array(reader, field) : take_value(reader, field, field->is_nullable);
}

/* Lists and structs are mutable, so each message gets its own. */
static PyObject *new_default(const Field *field)
{
    if (field->default_value == Py_None || (!field->is_array && field->type != STRUCT))
        return Py_NewRef(field->default_value);
    return field->is_array ? PyList_New(0) : PyObject_CallNoArgs((PyObject *)Py_TYPE(field->default_value));
}

/* Reads one tagged field into its slot, which must still be empty. */
static int take_tagged(Reader *reader, const Table *table, PyObject *message)
{
    uint64_t tag, size;
    Cursor after = reader->rest;
    const uint8_t *start;
    if (!take_unsigned(&after, 32, &tag) || !take_unsigned(&after, 32, &size) ||
        (start = take(&after, (int64_t)size)) == NULL)
        return 0;
    for (const Field *field = table->fields; field < table->fields + table->count; field++) {
        if (field->presence != TAGGED || (uint64_t)field->tag != tag || *slot_of(message, field) != NULL)
            continue;
        reader->rest = (Cursor){start, after.at};
        int is_good = (*slot_of(message, field) = take_field(reader, field)) != NULL && reader->rest.at == after.at;
        reader->rest = after;
        return is_good;
    }
    return 0;
}

static PyObject *take_struct(Reader *reader, const Table *table)
{
    PyObject *message = table->allocate(table->cls, 0);
    const Field *field = table->fields, *end = field + table->count;
    int is_good = message != NULL;
    for (; is_good && field < end && field->presence == IN_PLACE; field++)
        is_good = (*slot_of(message, field) = take_field(reader, field)) != NULL;
    int64_t tags = 0;
    is_good = is_good && (!table->is_flexible || (take_int(&reader->rest, 1, &tags) && tags >= 0));
    for (; is_good && tags > 0; tags--)
        is_good = take_tagged(reader, table, message);
    for (; is_good && field < end; field++)
        if (*slot_of(message, field) == NULL)
            is_good = (*slot_of(message, field) = new_default(field)) != NULL;
    if (!is_good)
        Py_CLEAR(message);
    return message;
}

PyDoc_STRVAR(decode_message_doc, "decode_message(table, data, position, elements_max) -> (message, end) | None");

static PyObject *decode_message(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 4);
    if (table == NULL)
        return NULL;
    int64_t position = PyLong_AsLongLong(arguments[2]), elements_max = PyLong_AsLongLong(arguments[3]);
    Py_buffer data;
    if (PyErr_Occurred() || PyObject_GetBuffer(arguments[1], &data, PyBUF_SIMPLE) < 0)
        return not_plain();
    const uint8_t *start = data.buf;
    Reader reader = {{start, start + data.len}, arguments[1], start, elements_max};
    PyObject *message = take(&reader.rest, position) == NULL ? NULL : take_struct(&reader, table);
    int64_t end = reader.rest.at - start;
    PyBuffer_Release(&data);
    if (message == NULL)
        return not_plain();
    PyObject *result = pack(message, &end, 1, NULL);
    Py_DECREF(message);
    return result;
}

/* Reads a request header, and returns its client id. It gives up if the header has tagged fields. */
static PyObject *take_header(Cursor *rest, int is_flexible)
{
    enum { CLIENT_ID_AT = 8 };
    int64_t length, tags = 0;
    const uint8_t *client_id;
    if (take(rest, CLIENT_ID_AT) == NULL || !take_int(rest, 2, &length) ||
        (client_id = take(rest, length > 0 ? length : 0)) == NULL || (is_flexible && !take_int(rest, 1, &tags)) ||
        tags != 0)
        return NULL;
    /* Some clients send Latin-1, which is no reason to reject them. */
    return length < 0 ? Py_NewRef(Py_None) : PyUnicode_DecodeUTF8((const char *)client_id, length, "replace");
}

PyDoc_STRVAR(decode_request_doc,
             "decode_request(table, frame, has_flexible_header, elements_max)\n"
             "    -> (message, body_bytes, client_id) | None\n\n"
             "Like decode_message, for a request with its header. Only records refer to the frame afterwards.");

static PyObject *decode_request(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 4);
    if (table == NULL)
        return NULL;
    int64_t elements_max = PyLong_AsLongLong(arguments[3]);
    Py_buffer frame;
    if (PyErr_Occurred() || PyObject_GetBuffer(arguments[1], &frame, PyBUF_SIMPLE) < 0)
        return not_plain();
    const uint8_t *start = frame.buf;
    Reader reader = {{start, start + frame.len}, arguments[1], start, elements_max};
    PyObject *client_id = take_header(&reader.rest, arguments[2] == Py_True);
    int64_t body_bytes = reader.rest.end - reader.rest.at;
    PyObject *message = client_id == NULL ? NULL : take_struct(&reader, table);
    PyBuffer_Release(&frame);
    if (message == NULL) {
        Py_XDECREF(client_id);
        return not_plain();
    }
    PyObject *result = pack(message, &body_bytes, 1, client_id);
    Py_DECREF(message);
    return result;
}
