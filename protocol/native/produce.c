/* The fast path for Produce: `read_produce` parses and validates a request of plain batches, and encodes the
 * response as it goes.
 *
 * A batch is plain if prepare_append in storage/validation.py would store it unchanged, apart from its topic's
 * rules. The caller checks those rules, and the records of compressed batches other than single lz4 blocks.
 */

static const Versions PRODUCE_VERSIONS = {.lowest = 7, .highest = 13, .flexible_from = 9, .topic_ids_from = 13};

enum { LZ4 = 3, ZSTD = 4, LZ4_BLOCK_BYTES = 65536, RECORD_ERRORS_FROM = 8 };
/* Decompression stops here, because nothing is known yet of the topics. The caller checks the remaining batches. */
enum { LZ4_REQUEST_BYTES_MAX = 4 << 20 };

/* The values that the caller checks against the topic's rules. */
typedef struct {
    int64_t earliest;
    int64_t latest;
    int64_t decompressed_bytes; /* -1 if the records are compressed and were not checked. */
    int lacks_key;
} Found;

/* Validates the uncompressed records of a batch. Returns 0 if they do not match its header. */
static int check_records(const Batch *batch, Cursor payload, Found *found)
{
    Cursor record;
    for (int64_t i = 0; i < batch->count; i++) {
        int64_t timestamp, key_length;
        if (!take_part(&payload, &record) || walk_record(&record, i, batch->base_timestamp, &timestamp, &key_length))
            return 0;
        if (timestamp > found->latest)
            found->latest = timestamp;
        if (timestamp != -1 && timestamp < found->earliest)
            found->earliest = timestamp;
        found->lacks_key |= key_length < 0;
    }
    return payload.at == payload.end && found->latest == batch->max_timestamp;
}

/* The result of parsing a request: its batches and the response. */
typedef struct {
    PyObject *crc32c;
    PyObject *load_lz4;
    PyObject *decompress_lz4; /* The result of load_lz4, once a batch needs it. */
    int64_t decompressed_bytes;
    PyObject *batches;
    Response response;
    int has_record_errors;
    int transactional; /* The attribute that all batches must have: set if the request has a transactional id. */
} Produced;

/* Writes a partition's result, without its base offset, log append time and log start offset. Returns their
 * position, or -1 with an exception. */
static int64_t put_produced(Response *response, int64_t partition, int has_record_errors)
{
    if (!make_room(response, FIELDS_BYTES_MAX))
        return -1;
    put_int(response, 4, partition);
    put_int(response, 2, 0);
    size_t place = response->used;
    for (int i = 0; i < 3; i++)
        put_int(response, 8, -1);
    if (has_record_errors) {
        put_length(response, 4, 0);
        put_length(response, 2, -1);
    }
    put_no_tags(response);
    return (int64_t)place;
}

/* Finds the block of an lz4 frame as the Java client and librdkafka write it for up to 64 KB: one compressed block,
 * without checksums or a content size. */
static int find_lz4_block(Cursor frame, Cursor *block)
{
    static const uint8_t HEADER[] = {0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82};
    const uint8_t *header = take(&frame, sizeof HEADER + 4);
    if (header == NULL || memcmp(header, HEADER, sizeof HEADER))
        return 0;
    int64_t size = __builtin_bswap32((uint32_t)read_big(header + sizeof HEADER, 4)), end_mark;
    block->at = take(&frame, size);
    block->end = frame.at;
    return block->at != NULL && size > 0 && size <= LZ4_BLOCK_BYTES && take_int(&frame, 4, &end_mark) && end_mark == 0;
}

/* Validates the records of an lz4 batch, if they are one block. For a small batch, doing so in Python takes several
 * times as long as the decompression. Returns 0 if they are invalid. */
static int check_lz4_records(Produced *produced, const Batch *batch, Found *found)
{
    Cursor block;
    if (produced->decompressed_bytes > LZ4_REQUEST_BYTES_MAX || !find_lz4_block(records_of(batch), &block))
        return 1;
    if (produced->decompress_lz4 == NULL && (produced->decompress_lz4 = PyObject_CallNoArgs(produced->load_lz4)) == NULL)
        return 0;
    PyObject *payload = PyObject_CallFunction(produced->decompress_lz4, "y#i", (const char *)block.at,
                                              (Py_ssize_t)(block.end - block.at), LZ4_BLOCK_BYTES);
    char *start;
    Py_ssize_t size;
    int is_valid = payload != NULL && PyBytes_AsStringAndSize(payload, &start, &size) == 0 &&
                   check_records(batch, (Cursor){(const uint8_t *)start, (const uint8_t *)start + size}, found);
    if (is_valid)
        produced->decompressed_bytes += found->decompressed_bytes = size;
    Py_XDECREF(payload);
    return is_valid;
}

/* Reads a partition with its batch. */
static int take_produced(Request *request, PyObject *topic, void *context)
{
    Produced *produced = context;
    int64_t partition, size;
    Batch batch;
    if (!take_int(&request->rest, 4, &partition) || !take_length(request, 4, &size))
        return 0;
    const uint8_t *start = take(&request->rest, size);
    Cursor records = {start, request->rest.at};
    if (start == NULL || !take_batch(&records, &batch) || records.at != records.end || !take_no_tags(request))
        return 0;
    int codec = batch.attributes & CODEC;
    if (batch.magic != 2 || (batch.attributes & ~CODEC) != produced->transactional || codec > ZSTD ||
        batch.base_offset != 0 || batch.count <= 0 || batch.last_offset_delta != batch.count - 1 ||
        (batch.producer_id >= 0 && batch.base_sequence < 0) || is_sound(produced->crc32c, &batch) != 1)
        return 0;
    Found found = {.earliest = INT64_MAX, .latest = -1, .decompressed_bytes = codec ? -1 : 0};
    if (codec ? codec == LZ4 && !check_lz4_records(produced, &batch, &found)
              : !check_records(&batch, records_of(&batch), &found))
        return 0;
    int64_t place = put_produced(&produced->response, partition, produced->has_record_errors);
    if (place < 0)
        return 0;
    int64_t of_batch[] = {start - request->frame, size, batch.count, batch.producer_id, batch.producer_epoch,
                          batch.base_sequence, batch.max_timestamp, produced->transactional != 0};
    int64_t numbers[] = {partition, codec, found.decompressed_bytes, found.earliest, found.lacks_key, place};
    PyObject *tuple = pack(NULL, of_batch, 8, NULL);
    return add_item(produced->batches, tuple == NULL ? NULL : pack(topic, numbers, 6, tuple));
}

/* Reads the transactional id. Returns None if there is none, or NULL. */
static PyObject *take_transactional_id(Request *request)
{
    int64_t size;
    if (!take_length(request, 2, &size) || size > INT16_MAX)
        return NULL;
    if (size == -1)
        return Py_NewRef(Py_None);
    const char *text = (const char *)take(&request->rest, size);
    return text == NULL ? NULL : PyUnicode_DecodeUTF8(text, (Py_ssize_t)size, NULL);
}

PyDoc_STRVAR(read_produce_doc,
             "read_produce(frame, crc32c, load_lz4) -> (acks, timeout in ms, batches, transactional id, response), or None\n"
             "if anything is unusual. `Produced` in _native.pyi describes a batch.");

static PyObject *read_produce(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer frame;
    Request request;
    Produced produced = {0};
    Response *response = &produced.response;
    PyObject *result = NULL, *transactional_id = NULL;
    int64_t acks, timeout_ms, topics;
    if (!PyArg_ParseTuple(args, "y*OO", &frame, &produced.crc32c, &produced.load_lz4))
        return NULL;
    if (open_request(&frame, &PRODUCE_VERSIONS, &request) && (transactional_id = take_transactional_id(&request)) &&
        take_int(&request.rest, 2, &acks) && take_int(&request.rest, 4, &timeout_ms) &&
        take_length(&request, 4, &topics) && begin_response(response, request.is_flexible, request.correlation_id)) {
        put_length(response, 4, topics);
        produced.has_record_errors = request.version >= RECORD_ERRORS_FROM;
        produced.transactional = transactional_id == Py_None ? 0 : TRANSACTIONAL;
        produced.batches = PyList_New(0);
        if (produced.batches != NULL && take_topics(&request, topics, response, take_produced, &produced) &&
            take_no_tags(&request) && make_room(response, FIELDS_BYTES_MAX)) {
            put_int(response, 4, 0); /* throttle time */
            put_no_tags(response);
            write_big(response->start, 4, response->used - 4);
            result = Py_BuildValue("(iiOON)", (int)acks, (int)timeout_ms, produced.batches, transactional_id,
                                   PyByteArray_FromStringAndSize((const char *)response->start, (Py_ssize_t)response->used));
        }
    }
    PyMem_Free(response->start);
    Py_XDECREF(produced.batches);
    Py_XDECREF(produced.decompress_lz4);
    Py_XDECREF(transactional_id);
    PyBuffer_Release(&frame);
    return result == NULL ? not_plain() : result;
}

PyDoc_STRVAR(write_batch_doc,
             "write_batch(fd, frame, start, size, first offset, leader epoch, position) -> how many bytes were written of a batch that\n"
             "lies in the frame, and gets this offset and epoch");

static PyObject *write_batch(PyObject *Py_UNUSED(module), PyObject *const *args, Py_ssize_t count)
{
    int64_t numbers[7] = {0};
    Py_buffer frame;
    for (int i = 0; i < 7 && i < count; i++)
        if (i != 1)
            numbers[i] = PyLong_AsLongLong(args[i]);
    if (count != 7)
        PyErr_SetString(PyExc_TypeError, "write_batch takes 7 arguments");
    if (PyErr_Occurred() || PyObject_GetBuffer(args[1], &frame, PyBUF_SIMPLE))
        return NULL;
    Cursor rest = {frame.buf, (const uint8_t *)frame.buf + frame.len};
    const uint8_t *batch = take(&rest, numbers[2]) == NULL ? NULL : take(&rest, numbers[3]);
    ssize_t written = -1;
    if (batch == NULL || numbers[3] < BATCH_HEADER_BYTES)
        PyErr_SetString(PyExc_ValueError, "the frame has no such batch");
    else {
        uint8_t assigned[16];
        write_big(assigned, 8, (uint64_t)numbers[4]);
        memcpy(assigned + 8, batch + 8, 4);
        write_big(assigned + 12, 4, (uint64_t)numbers[5]);
        struct iovec parts[2] = {{assigned, 16}, {(void *)(batch + 16), (size_t)numbers[3] - 16}};
        Py_BEGIN_ALLOW_THREADS /* The write may block. */
        do
            written = pwritev((int)numbers[0], parts, 2, (off_t)numbers[6]);
        while (written < 0 && errno == EINTR);
        Py_END_ALLOW_THREADS
        if (written < 0)
            PyErr_SetFromErrno(PyExc_OSError);
    }
    PyBuffer_Release(&frame);
    return written < 0 ? NULL : PyLong_FromSsize_t(written);
}
