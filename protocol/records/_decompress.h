/* Decompresses the lz4 and snappy data that common clients write. For a small batch, calling a library from Python
 * takes several times as long as the decompression itself.
 *
 * These functions report no errors. They return None for anything unusual, and compression.py then uses the library.
 */

enum { DECOMPRESSED_BYTES_MAX = 1 << 20 };
/* Copies move whole chunks, so the output buffer has this many spare bytes behind its end. */
enum { CHUNK_BYTES = 16, SPARE_BYTES = 2 * CHUNK_BYTES };

typedef struct {
    uint8_t *block; /* Matches reach back no further. */
    uint8_t *at;
    uint8_t *end;
} Output;

static inline int take_little(Cursor *input, int size, int64_t *value)
{
    const uint8_t *at = take(input, size);
    if (at == NULL)
        return 0;
    *value = 0;
    for (int i = 0; i < size; i++)
        *value |= (int64_t)at[i] << 8 * i;
    return 1;
}

static inline int copy_literal(Cursor *input, Output *output, int64_t size)
{
    int has_chunk = input->end - input->at >= CHUNK_BYTES;
    const uint8_t *literal = take(input, size);
    if (literal == NULL || size > output->end - output->at)
        return 0;
    if (size <= CHUNK_BYTES && has_chunk)
        memcpy(output->at, literal, CHUNK_BYTES);
    else
        memcpy(output->at, literal, (size_t)size);
    output->at += size;
    return 1;
}

/* Repeats earlier output. The source may overlap the target. */
static inline int copy_match(Output *output, int64_t distance, int64_t size)
{
    if (distance <= 0 || distance > output->at - output->block || size > output->end - output->at)
        return 0;
    uint8_t *to = output->at, *end = to + size;
    const uint8_t *from = to - distance;
    output->at = end;
    if (distance >= CHUNK_BYTES) {
        for (; to < end; to += CHUNK_BYTES, from += CHUNK_BYTES)
            memcpy(to, from, CHUNK_BYTES);
        return 1;
    }
    /* The output repeats with this period, so each copy may be twice as long as the one before. */
    for (; distance < end - to; to += distance, distance *= 2)
        memcpy(to, from, (size_t)distance);
    memcpy(to, from, (size_t)(end - to));
    return 1;
}

/* Returns how many blocks the input may have; see _blocks_max in compression.py. */
static inline int64_t blocks_max(const Cursor *input)
{
    return (input->end - input->at) / 16 + 64;
}

/* lz4 */

enum { LZ4_BLOCK_BYTES = 65536, LZ4_MATCH_MIN = 4, LZ4_LAST_LITERAL_MIN = 5, LZ4_LAST_MATCH_MARGIN = 12 };

/* A length of 15 continues in the following bytes. */
static inline int take_lz4_length(Cursor *input, int64_t *length)
{
    for (int64_t more = *length == 15 ? 255 : 0; more == 255; *length += more)
        if (!take_little(input, 1, &more))
            return 0;
    return 1;
}

static int decompress_lz4_block(Cursor input, Output *result)
{
    Output output = *result;
    for (int64_t token, literal, distance, match = 0; take_little(&input, 1, &token);) {
        literal = token >> 4;
        if (!take_lz4_length(&input, &literal) || !copy_literal(&input, &output, literal))
            return 0;
        if (input.at == input.end) {
            result->at = output.at;
            /* Other decoders rely on these rules for the end of a block. */
            return match ? literal >= LZ4_LAST_LITERAL_MIN && match + literal >= LZ4_LAST_MATCH_MARGIN : literal > 0;
        }
        match = token & 15;
        if (!take_little(&input, 2, &distance) || !take_lz4_length(&input, &match) ||
            !copy_match(&output, distance, match += LZ4_MATCH_MIN))
            return 0;
    }
    return 0;
}

/* Takes the frames of the Java client and librdkafka: independent blocks of 64 KB, without checksums and size. */
static int decompress_lz4_frame(Cursor input, Output *output)
{
    static const uint8_t HEADER[] = {0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82};
    uint8_t *limit = output->end;
    int64_t blocks = blocks_max(&input), field;
    const uint8_t *header = take(&input, sizeof HEADER);
    if (header == NULL || memcmp(header, HEADER, sizeof HEADER))
        return 0;
    while (blocks-- && take_little(&input, 4, &field)) {
        if (field == 0)
            return 1;
        int64_t size = field & INT32_MAX;
        const uint8_t *start = take(&input, size);
        Cursor block = {start, input.at};
        output->block = output->at;
        output->end = limit - output->at > LZ4_BLOCK_BYTES ? output->at + LZ4_BLOCK_BYTES : limit;
        if (start == NULL || size == 0 || size > LZ4_BLOCK_BYTES ||
            !(field == size ? decompress_lz4_block(block, output) : copy_literal(&block, output, size)))
            return 0;
    }
    return 0;
}

/* snappy */

static int decompress_snappy_block(Cursor input, Output *result)
{
    uint64_t declared;
    if (!take_unsigned(&input, 32, &declared) || declared > (uint64_t)(result->end - result->at))
        return 0;
    Output output = {result->at, result->at, result->at + declared};
    for (int64_t tag, value; take_little(&input, 1, &tag);) {
        int64_t size = tag >> 2;
        int is_valid;
        switch (tag & 3) {
        case 0: /* Sizes above 60 follow the tag. The library reads four bytes for them in any case. */
            is_valid = (size < 60 || (input.end - input.at >= 4 && take_little(&input, (int)size - 59, &size))) &&
                       copy_literal(&input, &output, size + 1);
            break;
        case 1:
            is_valid = take_little(&input, 1, &value) && copy_match(&output, tag >> 5 << 8 | value, (size & 7) + 4);
            break;
        case 2:
            is_valid = take_little(&input, 2, &value) && copy_match(&output, value, size + 1);
            break;
        default:
            is_valid = take_little(&input, 4, &value) && copy_match(&output, value, size + 1);
        }
        if (!is_valid)
            return 0;
    }
    result->at = output.at;
    return output.at == output.end;
}

/* Takes one raw block, or one stream of snappy-java. */
static int decompress_snappy_stream(Cursor input, Output *output)
{
    static const uint8_t HEADER[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1};
    Cursor whole = input;
    const uint8_t *header = take(&input, sizeof HEADER);
    /* A raw block cannot begin like the header: its first element would be a match. */
    if (header == NULL || memcmp(header, HEADER, sizeof HEADER))
        return decompress_snappy_block(whole, output);
    for (int64_t blocks = blocks_max(&whole), size; input.at < input.end; blocks--) {
        const uint8_t *start = take_int(&input, 4, &size) ? take(&input, size) : NULL;
        if (start == NULL || !blocks || !decompress_snappy_block((Cursor){start, input.at}, output))
            return 0;
    }
    return 1;
}

static PyObject *decompress_with(int (*decompress)(Cursor, Output *), PyObject *args)
{
    Py_buffer data;
    long long capacity;
    if (!PyArg_ParseTuple(args, "y*L", &data, &capacity))
        return NULL;
    if (capacity > DECOMPRESSED_BYTES_MAX)
        capacity = DECOMPRESSED_BYTES_MAX;
    if (capacity / 256 > data.len)
        capacity = 256 * data.len; /* No byte of either format yields more. */
    uint8_t *start = capacity <= data.len / 2 ? NULL : PyMem_Malloc((size_t)capacity + SPARE_BYTES);
    PyObject *result = Py_NewRef(Py_None);
    if (start != NULL) {
        Output output = {start, start, start + capacity};
        if (decompress((Cursor){data.buf, (const uint8_t *)data.buf + data.len}, &output)) {
            Py_DECREF(result);
            result = PyBytes_FromStringAndSize((const char *)start, output.at - start);
        }
    }
    PyMem_Free(start);
    PyBuffer_Release(&data);
    return result;
}

PyDoc_STRVAR(decompress_lz4_doc, "decompress_lz4(data, max_bytes) -> bytes, or None if anything is unusual");

static PyObject *decompress_lz4(PyObject *Py_UNUSED(module), PyObject *args)
{
    return decompress_with(decompress_lz4_frame, args);
}

PyDoc_STRVAR(decompress_snappy_doc, "decompress_snappy(data, max_bytes) -> bytes, or None if anything is unusual");

static PyObject *decompress_snappy(PyObject *Py_UNUSED(module), PyObject *args)
{
    return decompress_with(decompress_snappy_stream, args);
}
