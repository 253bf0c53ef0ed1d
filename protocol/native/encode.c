/* Encodes any message by its table. It reports no errors: it gives up on values that do not fit, on tags out of
 * order and on unusual types, and protocol/encoder.py encodes the message again. The functions return 0 to give up.
 */

typedef struct {
    Response out;
    size_t bytes_max;
    PyObject *parts;     /* the finished parts; NULL if records are to be copied */
    int64_t parts_bytes; /* their total size */
    int64_t codes;       /* the number of error codes that are NONE */
    int has_errors;      /* whether any other code was seen */
} Writer;

/* As UNCOPIED_BYTES_MIN in protocol/codec_runtime.py. */
enum { UNCOPIED_BYTES_MIN = 4096 };
/* The room after each value: enough for any number or varint, and for a short message without growing again. */
enum { RESERVED_BYTES = 128 };

static int put_struct(Writer *writer, const Table *table, PyObject *message);

static inline int reserve(Writer *writer, size_t size)
{
    return writer->out.used + size <= writer->bytes_max && make_room(&writer->out, size + RESERVED_BYTES);
}

static inline int put_number(Writer *writer, int size, int64_t value)
{
    if (!reserve(writer, (size_t)size))
        return 0;
    /* Eight bytes at once are one instruction. The next value overwrites the surplus. */
    uint64_t bits = (uint64_t)value << (64 - 8 * size);
    uint8_t bytes[8] = {bits >> 56, bits >> 48, bits >> 40, bits >> 32, bits >> 24, bits >> 16, bits >> 8, bits};
    memcpy(writer->out.start + writer->out.used, bytes, 8);
    writer->out.used += (size_t)size;
    return 1;
}

static int put_unsigned(Writer *writer, uint64_t value)
{
    if (!reserve(writer, 1))
        return 0;
    for (; value >= 0x80; value >>= 7)
        put_int(&writer->out, 1, (int64_t)(value | 0x80));
    put_int(&writer->out, 1, (int64_t)value);
    return 1;
}

static int put_raw(Writer *writer, const void *bytes, size_t size)
{
    if (!reserve(writer, size))
        return 0;
    if (size > 0)
        put_bytes(&writer->out, bytes, size);
    return 1;
}

/* Writes a length or a count; -1 is null. */
static int put_prefix(Writer *writer, const Field *field, Py_ssize_t length)
{
    int size = field->type == STRING && !field->is_array ? 2 : 4;
    return length <= INT32_MAX &&
           (field->is_compact ? put_unsigned(writer, (uint64_t)(length + 1)) : put_number(writer, size, length));
}

/* Moves the written bytes to the list of parts. */
static int finish_part(Writer *writer)
{
    Py_ssize_t size = (Py_ssize_t)writer->out.used;
    writer->out.used = 0;
    writer->parts_bytes += size;
    return size == 0 || add_item(writer->parts, PyBytes_FromStringAndSize((const char *)writer->out.start, size));
}

static inline int is_buffer(PyObject *value)
{
    return PyBytes_Check(value) || PyMemoryView_Check(value) || PyByteArray_Check(value);
}

/* Writes a buffer of `size` bytes. Long records and file ranges become parts of their own, if there are parts. */
static int put_piece(Writer *writer, const Field *field, PyObject *piece, Py_ssize_t size)
{
    if (field->type == RECORDS && writer->parts != NULL && (size >= UNCOPIED_BYTES_MIN || !is_buffer(piece))) {
        writer->parts_bytes += size;
        return finish_part(writer) && PyList_Append(writer->parts, piece) == 0;
    }
    Py_buffer view;
    if (!is_buffer(piece) || PyObject_GetBuffer(piece, &view, PyBUF_SIMPLE) < 0)
        return 0;
    int is_good = view.len == size && put_raw(writer, view.buf, (size_t)size);
    PyBuffer_Release(&view);
    return is_good;
}

/* Writes records that are given as a list of pieces. */
static int put_pieces(Writer *writer, const Field *field, PyObject *list)
{
    PyObject *pieces = PySequence_Tuple(list);
    Py_ssize_t count = pieces == NULL ? 0 : PyTuple_Size(pieces), total = 0, size = 0;
    for (Py_ssize_t i = 0; i < count && size >= 0 && size <= INT32_MAX; i++)
        total += (size = PyObject_Size(PyTuple_GetItem(pieces, i))) & INT32_MAX;
    int is_good = pieces != NULL && size >= 0 && size <= INT32_MAX && put_prefix(writer, field, total);
    for (Py_ssize_t i = 0; is_good && i < count; i++) {
        PyObject *piece = PyTuple_GetItem(pieces, i);
        is_good = (size = PyObject_Size(piece)) >= 0 && put_piece(writer, field, piece, size);
    }
    Py_XDECREF(pieces);
    return is_good;
}

static inline int put_integer(Writer *writer, const Field *field, PyObject *value)
{
    int overflow, bits = 8 * field->size;
    if (!PyLong_CheckExact(value) && !PyLong_Check(value))
        return 0;
    int64_t number = PyLong_AsLongLongAndOverflow(value, &overflow);
    int64_t above = field->type == SIGNED ? number >> (bits - 1) : number >> bits;
    int fits = above == 0 || (above == -1 && field->type == SIGNED);
    return !overflow && fits && put_number(writer, field->size, number);
}

/* Writes the value of a field that is no array, or one element of an array. The value must not be null. */
static inline int put_value(Writer *writer, const Field *field, PyObject *value)
{
    Py_ssize_t size;
    const char *text;
    union {
        double real;
        int64_t bits;
    } number;
    switch (field->type) {
    case SIGNED:
    case UNSIGNED:
        return put_integer(writer, field, value);
    case BOOL:
        return PyBool_Check(value) && put_number(writer, 1, value == Py_True);
    case FLOAT:
        number.real = PyFloat_CheckExact(value) ? PyFloat_AsDouble(value) : 0;
        return PyFloat_CheckExact(value) && put_number(writer, 8, number.bits);
    case UUID:
        return PyBytes_Check(value) && put_piece(writer, field, value, UUID_BYTES);
    case STRING:
        return PyUnicode_Check(value) && (text = PyUnicode_AsUTF8AndSize(value, &size)) != NULL &&
               size <= STRING_BYTES_MAX &&
               (field->is_compact ? put_unsigned(writer, (uint64_t)size + 1) : put_number(writer, 2, size)) &&
               put_raw(writer, text, (size_t)size);
    case STRUCT:
        return put_struct(writer, field->element, value);
    default:
        if (field->type == RECORDS && (PyList_Check(value) || PyTuple_Check(value)))
            return put_pieces(writer, field, value);
        return is_buffer(value) && (size = PyObject_Size(value)) >= 0 && put_prefix(writer, field, size) &&
               put_piece(writer, field, value, size);
    }
}

static int put_array(Writer *writer, const Field *field, PyObject *items)
{
    int is_list = PyList_CheckExact(items);
    if (!is_list && !PyTuple_CheckExact(items))
        return 0;
    Py_ssize_t count = PyObject_Size(items);
    int is_good = put_prefix(writer, field, count);
    for (Py_ssize_t i = 0; is_good && i < count; i++) {
        PyObject *item = Py_XNewRef(is_list ? PyList_GetItem(items, i) : PyTuple_GetItem(items, i));
        is_good = item != NULL && put_value(writer, field, item);
        Py_XDECREF(item);
    }
    return is_good;
}

static inline int put_field(Writer *writer, const Field *field, PyObject *value)
{
    int is_struct = field->type == STRUCT && !field->is_array;
    if (value == Py_None)
        return field->is_nullable &&
               (is_struct ? put_number(writer, 1, field->presence == TAGGED ? 0 : -1) : put_prefix(writer, field, -1));
    if (is_struct && field->is_nullable && !put_number(writer, 1, 1))
        return 0;
    return field->is_array ? put_array(writer, field, value) : put_value(writer, field, value);
}

/* Returns 1 if the value is the field's default, 0 if not, and -1 with an exception. */
static inline int is_default(const Field *field, PyObject *value)
{
    if (value == field->default_value)
        return 1;
    if (field->is_array && field->default_value != Py_None && PyTuple_Check(value))
        return PyTuple_Size(value) == 0;
    return PyObject_RichCompareBool(value, field->default_value, Py_EQ);
}

/* Writes a tagged field. Its size comes before its value, so the value is encoded separately first. */
static int put_tagged(Writer *writer, const Field *field, PyObject *value)
{
    Writer inner = {.bytes_max = writer->bytes_max};
    int is_good = put_field(&inner, field, value) && put_unsigned(writer, (uint64_t)field->tag) &&
                  put_unsigned(writer, inner.out.used) && put_raw(writer, inner.out.start, inner.out.used);
    writer->codes += inner.codes;
    writer->has_errors |= inner.has_errors;
    PyMem_Free(inner.out.start);
    return is_good;
}

/* The tagged fields of one struct. Their count precedes them, in one byte. */
typedef struct {
    size_t count_at;
    int count;
    int64_t next_tag; /* the lowest that may follow */
} Tags;

static int count_tag(Writer *writer, Tags *tags, int64_t tag)
{
    if (tags->count == 0)
        tags->count_at = writer->out.used;
    if (tag < tags->next_tag || tag > INT32_MAX || tags->count == 0x7f || !(tags->count || put_number(writer, 1, 0)))
        return 0;
    tags->next_tag = tag + 1;
    writer->out.start[tags->count_at] = (uint8_t)++tags->count;
    return 1;
}

/* Writes a dictionary of tags and their bytes. Nearly every record of a transaction has a private tag. */
static int put_unknown_tags(Writer *writer, Tags *tags, PyObject *fields)
{
    PyObject *key, *value;
    Py_ssize_t position = 0;
    int overflow, is_good = PyDict_CheckExact(fields);
    while (is_good && PyDict_Next(fields, &position, &key, &value)) {
        if (!PyLong_CheckExact(key) || !PyBytes_CheckExact(value))
            return 0;
        int64_t tag = PyLong_AsLongLongAndOverflow(key, &overflow); /* -1 after an overflow */
        size_t size = (size_t)PyBytes_Size(value);
        is_good = count_tag(writer, tags, tag) && put_unsigned(writer, (uint64_t)tag) && put_unsigned(writer, size) &&
                  put_raw(writer, PyBytes_AsString(value), size);
    }
    return is_good;
}

static int put_struct(Writer *writer, const Table *table, PyObject *message)
{
    int is_good = Py_IS_TYPE(message, table->cls);
    Tags tags = {0};
    for (const Field *field = table->fields; is_good && field < table->fields + table->count; field++) {
        /* A comparison or a length may run Python code, during which another thread could replace the value. */
        PyObject *value = Py_XNewRef(*slot_of(message, field));
        if (value == NULL)
            return 0;
        if (field->is_error_code && PyLong_Check(value) && PyObject_Not(value) == 1)
            writer->codes++;
        else if (field->is_error_code)
            writer->has_errors = 1;
        if (field->presence == IN_PLACE) {
            is_good = put_field(writer, field, value);
        } else if (field->presence == UNKNOWN_TAGS) {
            is_good = value == Py_None || put_unknown_tags(writer, &tags, value);
        } else if (field->presence != IGNORED) {
            int is_unset = is_default(field, value);
            is_good = is_unset == 1;
            if (is_unset == 0 && field->presence == TAGGED)
                is_good = count_tag(writer, &tags, field->tag) && put_tagged(writer, field, value);
        }
        Py_DECREF(value);
    }
    return is_good && (tags.count || !table->is_flexible || put_number(writer, 1, 0));
}

/* Returns the written bytes, or None, and frees the writer's memory. */
static PyObject *written_bytes(Writer *writer, int is_good)
{
    const char *start = (const char *)writer->out.start;
    PyObject *bytes = is_good ? PyBytes_FromStringAndSize(start, (Py_ssize_t)writer->out.used) : not_plain();
    PyMem_Free(writer->out.start);
    return bytes;
}

PyDoc_STRVAR(encode_message_doc, "encode_message(table, message, bytes_max) -> bytes | None");

static PyObject *encode_message(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 3);
    if (table == NULL)
        return NULL;
    Writer writer = {.bytes_max = PyLong_AsSize_t(arguments[2])};
    return written_bytes(&writer, !PyErr_Occurred() && put_struct(&writer, table, arguments[1]));
}

PyDoc_STRVAR(encode_response_doc,
             "encode_response(table, message, correlation_id, has_flexible_header, bytes_max)\n"
             "    -> (parts, codes) | None\n\n"
             "The parts begin with the size and the header. `codes` is the number of error codes if all are NONE,\n"
             "and -1 otherwise. It gives up if it would have to copy more than `bytes_max` bytes into one part.");

static PyObject *encode_response(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 5);
    if (table == NULL)
        return NULL;
    int64_t correlation_id = PyLong_AsLongLong(arguments[2]);
    Writer writer = {.bytes_max = PyLong_AsSize_t(arguments[4])};
    int is_good = !PyErr_Occurred() && (writer.parts = PyList_New(0)) != NULL &&
                  begin_response(&writer.out, arguments[3] == Py_True, correlation_id) &&
                  put_struct(&writer, table, arguments[1]) && finish_part(&writer) && writer.parts_bytes <= INT32_MAX;
    PyMem_Free(writer.out.start);
    int64_t codes = writer.has_errors ? -1 : writer.codes;
    if (is_good) /* No other code has seen the first part yet, so it may still change. */
        write_big((uint8_t *)PyBytes_AsString(PyList_GetItem(writer.parts, 0)), 4, (uint64_t)writer.parts_bytes - 4);
    PyObject *result = is_good ? pack(writer.parts, &codes, 1, NULL) : not_plain();
    Py_XDECREF(writer.parts);
    return result;
}

/* Writes the bytes of another writer after their length, as a zigzag varint. */
static int put_with_length(Writer *writer, const Writer *content)
{
    return put_unsigned(writer, 2 * content->out.used) && put_raw(writer, content->out.start, content->out.used);
}

/* Begins a record with its attributes and timestamp delta, which are 0, and its offset delta. */
static int begin_record(Writer *record, int64_t offset_delta)
{
    record->out.used = 0;
    return put_number(record, 2, 0) && put_unsigned(record, 2 * (uint64_t)offset_delta);
}

/* Ends a record, and adds it to the batch. It gets a header with the topic id, unless that is zero. */
static int end_record(Writer *batch, Writer *record, const uint8_t *topic_id)
{
    static const uint8_t zero[TOPIC_ID_BYTES];
    if (memcmp(topic_id, zero, TOPIC_ID_BYTES) == 0)
        return put_number(record, 1, 0) && put_with_length(batch, record);
    return put_unsigned(record, 2 * 1) && put_unsigned(record, 2 * TOPIC_ID_HEADER_BYTES) &&
           put_raw(record, TOPIC_ID_HEADER, TOPIC_ID_HEADER_BYTES) && put_unsigned(record, 2 * TOPIC_ID_BYTES) &&
           put_raw(record, topic_id, TOPIC_ID_BYTES) && put_with_length(batch, record);
}

/* Writes the key or the value of a coordinator record, after its length. A key begins with its record type, and a
 * value with its version. */
static int put_record_field(Writer *record, Writer *scratch, PyObject *tables, PyObject *message, PyObject *version,
                            int is_key)
{
    if (message == Py_None)
        return !is_key && put_unsigned(record, 1);
    PyObject *versions = PyDict_GetItemWithError(tables, (PyObject *)Py_TYPE(message));
    PyObject *capsule = versions == NULL ? NULL : PyDict_GetItemWithError(versions, version);
    const Table *table = capsule == NULL ? NULL : PyCapsule_GetPointer(capsule, TABLE_NAME);
    scratch->out.used = 0;
    return table != NULL && put_number(scratch, 2, is_key ? table->record_type : PyLong_AsLong(version)) &&
           put_struct(scratch, table, message) && put_with_length(record, scratch);
}

PyDoc_STRVAR(encode_records_doc,
             "encode_records(tables, records, offset_class) -> bytes | None\n\n"
             "Returns the uncompressed payload of a batch whose records have the same timestamp. Each record is a\n"
             "tuple of key, value and value version. `tables` maps a class and then a version to a table.\n"
             "A value of `offset_class` gets a header with its topic id, if its version has no field for that.");

static PyObject *encode_records(PyObject *module, PyObject *arguments)
{
    (void)module;
    PyObject *tables, *sequence, *offset_class;
    if (!PyArg_UnpackTuple(arguments, "encode_records", 3, 3, &tables, &sequence, &offset_class))
        return NULL;
    PyObject *records = PySequence_Tuple(sequence), *zero = PyLong_FromLong(0);
    Writer batch = {.bytes_max = INT32_MAX}, record = batch, scratch = batch;
    int is_good = records != NULL;
    for (Py_ssize_t i = 0; is_good && i < PyTuple_Size(records); i++) {
        PyObject *item = PyTuple_GetItem(records, i), *version = PyTuple_GetItem(item, 2);
        PyObject *value = version == NULL ? NULL : PyTuple_GetItem(item, 1);
        uint8_t topic_id[TOPIC_ID_BYTES] = {0};
        is_good = value != NULL && begin_record(&record, i) &&
                  put_record_field(&record, &scratch, tables, PyTuple_GetItem(item, 0), zero, 1) &&
                  put_record_field(&record, &scratch, tables, value, version, 0);
        if (is_good && (PyObject *)Py_TYPE(value) == offset_class && PyLong_AsLong(version) < TOPIC_ID_VALUE_VERSION)
            is_good = copy_topic_id(value, topic_id);
        is_good = is_good && end_record(&batch, &record, topic_id);
    }
    Py_XDECREF(records);
    Py_XDECREF(zero);
    PyMem_Free(record.out.start);
    PyMem_Free(scratch.out.start);
    return written_bytes(&batch, is_good);
}

/* Returns a coordinator's batch with these encoded records, which all have the timestamp `fields->max_timestamp`.
 * The log fills in the base offset and the leader epoch. */
static PyObject *new_batch(const Batch *fields, const void *records, size_t size)
{
    enum { MAGIC = 2, NO_LEADER_EPOCH = -1 };
    enum { BASE_SEQUENCE = 0 }; /* Kafka's coordinators write this with and without a producer id. */
    if (size > INT32_MAX - BATCH_HEADER_BYTES)
        return PyErr_Format(PyExc_OverflowError, "%zu bytes of records do not fit into a batch", size);
    PyObject *batch = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(BATCH_HEADER_BYTES + size));
    if (batch == NULL)
        return NULL;
    Response out = {.start = (uint8_t *)PyBytes_AsString(batch)};
    put_int(&out, 8, 0);
    put_int(&out, 4, (int64_t)(BATCH_HEADER_BYTES - BATCH_PREFIX_BYTES + size));
    put_int(&out, 4, NO_LEADER_EPOCH);
    put_int(&out, 1, MAGIC);
    out.used = CRC_COVERS_FROM;
    put_int(&out, 2, fields->attributes);
    put_int(&out, 4, (int64_t)fields->count - 1);
    put_int(&out, 8, fields->max_timestamp);
    put_int(&out, 8, fields->max_timestamp);
    put_int(&out, 8, fields->producer_id);
    put_int(&out, 2, fields->producer_epoch);
    put_int(&out, 4, BASE_SEQUENCE);
    put_int(&out, 4, fields->count);
    put_bytes(&out, records, size);
    write_big(out.start + CRC_AT, 4, crc_of(out.start + CRC_COVERS_FROM, out.start + out.used));
    return batch;
}

PyDoc_STRVAR(build_batch_doc,
             "build_batch(payload, count, timestamp, attributes, producer_id, producer_epoch) -> bytes\n\n"
             "Puts a batch header before the result of encode_records, which may be compressed.");

static PyObject *build_batch(PyObject *module, PyObject *arguments)
{
    (void)module;
    Py_buffer payload;
    int count, attributes;
    short epoch;
    long long timestamp, producer_id;
    if (!PyArg_ParseTuple(arguments, "y*iLiLh", &payload, &count, &timestamp, &attributes, &producer_id, &epoch))
        return NULL;
    Batch fields = {.attributes = attributes, .count = count, .max_timestamp = timestamp,
                    .producer_id = producer_id, .producer_epoch = epoch};
    PyObject *batch = new_batch(&fields, payload.buf, (size_t)payload.len);
    PyBuffer_Release(&payload);
    return batch;
}
