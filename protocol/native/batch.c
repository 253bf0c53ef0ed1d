/* Record batches of the current format: the header, the checksum and the record fields. protocol/records/batch.py
 * shows the layout.
 */

/* The fields of a batch header. */
typedef struct {
    const uint8_t *header;
    int64_t base_offset;
    int64_t base_timestamp;
    int64_t max_timestamp;
    int64_t producer_id;
    int32_t length;
    int32_t last_offset_delta;
    int32_t base_sequence;
    int32_t count;
    int producer_epoch;
    int magic;
    int attributes;
} Batch;

enum { BATCH_HEADER_BYTES = 61, BATCH_PREFIX_BYTES = 12, CRC_AT = 17, CRC_COVERS_FROM = 21 };
enum { CODEC = 0x07, LOG_APPEND_TIME = 0x08, TRANSACTIONAL = 0x10, CONTROL = 0x20, DELETE_HORIZON = 0x40 };

static inline void write_big(uint8_t *at, int size, uint64_t value)
{
    for (int i = size - 1; i >= 0; i--, value >>= 8)
        at[i] = (uint8_t)value;
}

static inline Batch read_header(const uint8_t *header)
{
    return (Batch){
        .header = header,
        .base_offset = (int64_t)read_big(header, 8),
        .length = (int32_t)read_big(header + 8, 4),
        .magic = header[16],
        .attributes = (int)read_big(header + 21, 2),
        .last_offset_delta = (int32_t)read_big(header + 23, 4),
        .base_timestamp = (int64_t)read_big(header + 27, 8),
        .max_timestamp = (int64_t)read_big(header + 35, 8),
        .producer_id = (int64_t)read_big(header + 43, 8),
        .producer_epoch = (int16_t)read_big(header + 51, 2),
        .base_sequence = (int32_t)read_big(header + 53, 4),
        .count = (int32_t)read_big(header + 57, 4),
    };
}

/* Reads a complete batch of any format. Returns 0 if there is none. */
static inline int take_batch(Cursor *from, Batch *batch)
{
    Cursor rest = *from;
    const uint8_t *header = take(&rest, BATCH_HEADER_BYTES);
    if (header == NULL)
        return 0;
    *batch = read_header(header);
    if (take(&rest, (int64_t)batch->length - (BATCH_HEADER_BYTES - BATCH_PREFIX_BYTES)) == NULL)
        return 0;
    *from = rest;
    return 1;
}

/* The checksum does not cover the base offset, so it may have any value. The sum wraps around, as in Java. */
static inline int64_t offset_at(const Batch *batch, int64_t delta)
{
    return (int64_t)((uint64_t)batch->base_offset + (uint64_t)delta);
}

static Cursor records_of(const Batch *batch)
{
    return (Cursor){batch->header + BATCH_HEADER_BYTES, batch->header + BATCH_PREFIX_BYTES + batch->length};
}

/* Returns the CRC-32C, using Python's function for it, or -1 with an exception. */
static int64_t checksum(PyObject *crc32c, const uint8_t *bytes, int64_t size)
{
    PyObject *view = PyMemoryView_FromMemory((char *)bytes, (Py_ssize_t)size, PyBUF_READ), *zero = PyLong_FromLong(0);
    PyObject *result = view == NULL || zero == NULL ? NULL : PyObject_CallFunctionObjArgs(crc32c, view, zero, zero, NULL);
    Py_XDECREF(view);
    Py_XDECREF(zero);
    if (result == NULL)
        return -1;
    int64_t value = PyLong_AsLongLong(result);
    Py_DECREF(result);
    return value;
}

/* Returns 1 if a batch's checksum is valid, 0 if not, or -1 with an exception. */
static int is_sound(PyObject *crc32c, const Batch *batch)
{
    int64_t found = checksum(crc32c, batch->header + CRC_COVERS_FROM,
                             batch->length + BATCH_PREFIX_BYTES - CRC_COVERS_FROM);
    return found < 0 ? -1 : (uint64_t)found == read_big(batch->header + CRC_AT, 4);
}

enum {
    SOUND = 0,
    BAD_LENGTH = 1,
    BAD_FIELD = 2,
    BAD_OFFSET_DELTA = 3,
    BAD_TIMESTAMP = 4,
    BAD_HEADERS = 5,
    BYTES_REMAIN = 6,
    RECORD_BYTES_REMAIN = 7,
};

static int walk_headers(Cursor *record)
{
    int64_t count, length;
    const uint8_t *start;
    if (!take_varint(record, 32, &count))
        return BAD_FIELD;
    if (count < 0 || count > record->end - record->at)
        return BAD_HEADERS;
    for (int64_t i = 0; i < count; i++) {
        if (!take_nullable(record, &start, &length) || length < 0 || !take_nullable(record, &start, &length))
            return BAD_FIELD;
    }
    return record->at == record->end ? SOUND : RECORD_BYTES_REMAIN;
}

static int walk_record(Cursor *record, int64_t index, int64_t base_timestamp, int64_t *timestamp, int64_t *key_length)
{
    int64_t delta, offset_delta, value_length;
    const uint8_t *start;
    if (take(record, 1) == NULL || !take_varint(record, 64, &delta))
        return BAD_FIELD;
    if (__builtin_add_overflow(base_timestamp, delta, timestamp))
        return BAD_TIMESTAMP;
    if (!take_varint(record, 32, &offset_delta))
        return BAD_FIELD;
    if (offset_delta != index)
        return BAD_OFFSET_DELTA;
    if (!take_nullable(record, &start, key_length) || !take_nullable(record, &start, &value_length))
        return BAD_FIELD;
    return walk_headers(record);
}

