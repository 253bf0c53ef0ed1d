/* The inner loops of compaction: building the key map and filtering batches. Included by module.c.
 *
 * storage/compaction/key_map.py documents the Python versions, which have the same rules. `map_batches` and
 * `filter_batches` process a piece of a segment as long as its batches are plain: in the current format, valid,
 * uncompressed and not transactional. They stop before any other batch, which Python then handles. The map is one
 * Python buffer that starts with a KeyMap, and only these functions read it.
 */

typedef struct {
    uint64_t secret[2];
    uint64_t slots;
    uint64_t size;
    uint64_t size_max;
} KeyMap;

typedef struct {
    uint64_t hash[2];
    int64_t offset;
} Entry;

enum { MAP_HEADER_BYTES = 64 };

/* SipHash-2-4 with 128 bits of output. */
#define ROTATE(value, bits) ((value) << (bits) | (value) >> (64 - (bits)))
#define SIP_ROUND                                                                                                            \
    do {                                                                                                                     \
        v0 += v1, v1 = ROTATE(v1, 13) ^ v0, v0 = ROTATE(v0, 32);                                                             \
        v2 += v3, v3 = ROTATE(v3, 16) ^ v2;                                                                                  \
        v0 += v3, v3 = ROTATE(v3, 21) ^ v0;                                                                                  \
        v2 += v1, v1 = ROTATE(v1, 17) ^ v2, v2 = ROTATE(v2, 32);                                                             \
    } while (0)

static inline void hash_key(const uint64_t secret[2], const uint8_t *key, size_t size, uint64_t hash[2])
{
    uint64_t v0 = secret[0] ^ 0x736f6d6570736575u, v1 = secret[1] ^ 0x646f72616e646f6du ^ 0xee;
    uint64_t v2 = secret[0] ^ 0x6c7967656e657261u, v3 = secret[1] ^ 0x7465646279746573u;
    uint64_t word, last = (uint64_t)size << 56;
    size_t rest = size & 7;
    for (const uint8_t *end = key + size - rest; key < end; key += 8) {
        memcpy(&word, key, 8);
        v3 ^= word;
        SIP_ROUND;
        SIP_ROUND;
        v0 ^= word;
    }
    for (size_t i = 0; i < rest; i++)
        last |= (uint64_t)key[i] << 8 * i;
    v3 ^= last;
    SIP_ROUND;
    SIP_ROUND;
    v0 ^= last;
    v2 ^= 0xee;
    SIP_ROUND;
    SIP_ROUND;
    SIP_ROUND;
    SIP_ROUND;
    hash[0] = v0 ^ v1 ^ v2 ^ v3;
    v1 ^= 0xdd;
    SIP_ROUND;
    SIP_ROUND;
    SIP_ROUND;
    SIP_ROUND;
    hash[1] = v0 ^ v1 ^ v2 ^ v3;
    /* All zeros marks an empty entry. */
    hash[1] |= !(hash[0] | hash[1]);
}

static inline Entry *first_entry(KeyMap *map, const uint64_t hash[2])
{
    Entry *entries = (Entry *)((uint8_t *)map + MAP_HEADER_BYTES);
    return entries + ((hash[0] >> 32) * map->slots >> 32);
}

/* Returns a key's entry, or the empty one where it belongs. The map is never full, so one exists. */
static inline Entry *find_entry(KeyMap *map, Entry *entry, const uint64_t hash[2])
{
    Entry *entries = (Entry *)((uint8_t *)map + MAP_HEADER_BYTES), *end = entries + map->slots;
    while ((entry->hash[0] != hash[0] || entry->hash[1] != hash[1]) && (entry->hash[0] | entry->hash[1]))
        if (++entry == end)
            entry = entries;
    return entry;
}

/* The fields of a record that compaction needs. */
typedef struct {
    const uint8_t *start;
    const uint8_t *body;
    const uint8_t *after_timestamp;
    const uint8_t *end;
    const uint8_t *key;
    const uint8_t *value;
    const uint8_t *headers;
    int64_t key_length;
    int64_t value_length;
    int64_t timestamp_delta;
    int64_t offset_delta;
    uint64_t hash[2];
    Entry *entry;
} Seen;

/* Returns 0 unless there is a valid record with an offset after `last_delta`. */
static inline int see_record(Cursor *payload, const Batch *batch, int64_t last_delta, Seen *seen)
{
    Cursor record;
    seen->start = payload->at;
    if (!take_part(payload, &record) || (seen->body = take(&record, 1)) == NULL)
        return 0;
    seen->end = record.end;
    if (!take_varint(&record, 64, &seen->timestamp_delta))
        return 0;
    seen->after_timestamp = record.at;
    if (!take_varint(&record, 32, &seen->offset_delta) || seen->offset_delta <= last_delta ||
        seen->offset_delta > batch->last_offset_delta || !take_nullable(&record, &seen->key, &seen->key_length) ||
        !take_nullable(&record, &seen->value, &seen->value_length))
        return 0;
    seen->headers = record.at;
    return walk_headers(&record) == SOUND;
}

/* Records are processed in blocks, so that all their map entries can be prefetched. */
enum { BLOCK_RECORDS = 32 };

/* Reads the next records and prefetches their entries. Returns their number, or -1 if one is malformed. */
static inline int see_block(KeyMap *map, Cursor *payload, const Batch *batch, int64_t *last_delta, int64_t left,
                            int64_t keys_from, int64_t keys_until, Seen *block)
{
    int count = left < BLOCK_RECORDS ? (int)left : BLOCK_RECORDS;
    for (int i = 0; i < count; i++) {
        Seen *seen = block + i;
        if (!see_record(payload, batch, *last_delta, seen))
            return -1;
        *last_delta = seen->offset_delta;
        int64_t offset = offset_at(batch, seen->offset_delta);
        if (seen->key_length < 0 || offset < keys_from || offset >= keys_until)
            continue;
        hash_key(map->secret, seen->key, (size_t)seen->key_length, seen->hash);
        seen->entry = first_entry(map, seen->hash);
        __builtin_prefetch(seen->entry);
    }
    return count;
}

enum { MALFORMED = -1, COMPLETE = 0, FULL = 1 };

/* Adds a batch's keys to the map, and sets `*end_offset` past the last one. */
static int map_payload(KeyMap *map, const Batch *batch, Cursor payload, int64_t first_offset, int64_t *end_offset)
{
    Seen block[BLOCK_RECORDS];
    int64_t last_delta = -1;
    int status = COMPLETE;
    for (int64_t left = batch->count; left > 0;) {
        int count = see_block(map, &payload, batch, &last_delta, left, first_offset, INT64_MAX, block);
        if (count < 0)
            return MALFORMED;
        left -= count;
        for (int i = 0; i < count && status == COMPLETE; i++) {
            Seen *seen = block + i;
            int64_t offset = offset_at(batch, seen->offset_delta);
            if (seen->key_length < 0 || offset < first_offset)
                continue;
            if (map->size >= map->size_max) {
                status = FULL; /* The remaining records are only validated. */
                break;
            }
            Entry *entry = find_entry(map, seen->entry, seen->hash);
            if (!(entry->hash[0] | entry->hash[1])) {
                memcpy(entry->hash, seen->hash, sizeof entry->hash);
                map->size++;
            }
            entry->offset = offset;
            *end_offset = offset + 1;
        }
    }
    return batch->count < 0 || payload.at != payload.end ? MALFORMED : status;
}

/* The retention rules, as in key_map.Rules. */
typedef struct {
    int64_t mapped_end_offset;
    int64_t now_ms;
    int64_t new_horizon_ms;
} Rules;

/* The result of filtering a batch. */
typedef struct {
    int64_t kept;
    int64_t without_key;
    int64_t size; /* of the new batch; 0 if none is needed, because all records stay unchanged or none stays */
    int64_t max_timestamp;
} Outcome;

static inline uint8_t *write_varint(uint8_t *at, int64_t value)
{
    uint64_t rest = (uint64_t)value << 1 ^ (uint64_t)(value >> 63);
    for (; rest >= 0x80; rest >>= 7)
        *at++ = (uint8_t)(rest | 0x80);
    *at++ = (uint8_t)rest;
    return at;
}

static inline int varint_bytes(int64_t value)
{
    int size = 1;
    for (uint64_t rest = (uint64_t)value << 1 ^ (uint64_t)(value >> 63); rest >= 0x80; rest >>= 7)
        size++;
    return size;
}

/* The most that a record can grow, through its length and timestamp varints. */
enum { RECORD_GROWTH = 14 };

/* Sets a bit for each record to retain. */
static int choose_records(KeyMap *map, const Batch *batch, Cursor payload, const Rules *rules, uint8_t *stays,
                          int *has_tombstone, Outcome *outcome)
{
    Seen block[BLOCK_RECORDS];
    int64_t last_delta = -1, number = 0;
    int tombstones_stay = !(batch->attributes & DELETE_HORIZON) || rules->now_ms < batch->base_timestamp;
    *outcome = (Outcome){0};
    *has_tombstone = 0;
    while (number < batch->count) {
        int count = see_block(map, &payload, batch, &last_delta, batch->count - number, INT64_MIN,
                              rules->mapped_end_offset, block);
        if (count < 0)
            return 0;
        for (int i = 0; i < count; i++, number++) {
            Seen *seen = block + i;
            int64_t offset = offset_at(batch, seen->offset_delta);
            if (offset < rules->mapped_end_offset) {
                if (seen->key_length < 0) {
                    outcome->without_key++;
                    continue;
                }
                Entry *entry = find_entry(map, seen->entry, seen->hash);
                if ((entry->hash[0] | entry->hash[1]) && offset < entry->offset)
                    continue;
                if (seen->value_length < 0 && !tombstones_stay)
                    continue;
            }
            stays[number >> 3] |= (uint8_t)(1 << (number & 7));
            outcome->kept++;
            *has_tombstone |= seen->value_length < 0;
        }
    }
    return batch->count >= 0 && payload.at == payload.end;
}

/* Writes the header and the retained records, except for the length and the checksum. */
static void write_chosen(const Batch *batch, Cursor payload, const Rules *rules, const uint8_t *stays, int sets_horizon,
                         uint8_t *target, Outcome *outcome)
{
    int is_append_time = batch->attributes & LOG_APPEND_TIME;
    int has_horizon = sets_horizon || batch->attributes & DELETE_HORIZON;
    uint64_t base = (uint64_t)(sets_horizon ? rules->new_horizon_ms : batch->base_timestamp);
    int64_t max_timestamp = -1, last_delta = -1;
    uint8_t *at = target + BATCH_HEADER_BYTES;
    for (int64_t number = 0, written = 0; written < outcome->kept; number++) {
        Seen seen = {0};
        see_record(&payload, batch, last_delta, &seen);
        last_delta = seen.offset_delta;
        if (!(stays[number >> 3] >> (number & 7) & 1))
            continue;
        uint64_t timestamp = is_append_time ? (uint64_t)batch->max_timestamp
                                            : (uint64_t)batch->base_timestamp + (uint64_t)seen.timestamp_delta;
        if (!written++ && !has_horizon)
            base = timestamp;
        if ((int64_t)timestamp > max_timestamp)
            max_timestamp = (int64_t)timestamp;
        int64_t delta = (int64_t)(timestamp - base);
        if (delta == seen.timestamp_delta) {
            memcpy(at, seen.start, (size_t)(seen.end - seen.start));
            at += seen.end - seen.start;
        } else {
            at = write_varint(at, 1 + varint_bytes(delta) + (seen.end - seen.after_timestamp));
            *at++ = *seen.body;
            at = write_varint(at, delta);
            memcpy(at, seen.after_timestamp, (size_t)(seen.end - seen.after_timestamp));
            at += seen.end - seen.after_timestamp;
        }
    }
    outcome->size = at - target;
    outcome->max_timestamp = is_append_time ? batch->max_timestamp : max_timestamp;
    memcpy(target, batch->header, BATCH_HEADER_BYTES);
    write_big(target + 8, 4, (uint64_t)(outcome->size - BATCH_PREFIX_BYTES));
    write_big(target + 21, 2, (uint64_t)(batch->attributes | (sets_horizon ? DELETE_HORIZON : 0)));
    write_big(target + 27, 8, base);
    write_big(target + 35, 8, (uint64_t)outcome->max_timestamp);
    write_big(target + 57, 4, (uint64_t)outcome->kept);
}

/* The arguments from Python. */

/* Returns the map in a buffer, or NULL with an exception if the buffer is invalid. */
static KeyMap *map_of(const Py_buffer *buffer)
{
    KeyMap *map = buffer->buf;
    if ((size_t)buffer->len > MAP_HEADER_BYTES && (uintptr_t)map % sizeof(uint64_t) == 0 && map->slots > 0 &&
        map->slots < UINT32_MAX && map->size < map->slots && map->size_max < map->slots &&
        map->slots <= ((size_t)buffer->len - MAP_HEADER_BYTES) / sizeof(Entry))
        return map;
    PyErr_SetString(PyExc_ValueError, "the buffer holds no map of keys");
    return NULL;
}

/* Reads the batch at `at`, if it is complete and plain. */
static int read_plain(const uint8_t *at, const uint8_t *end, Batch *batch)
{
    return take_batch(&(Cursor){at, end}, batch) && batch->magic == 2 &&
           !(batch->attributes & (CODEC | TRANSACTIONAL | CONTROL));
}

PyDoc_STRVAR(new_key_map_doc, "new_key_map(buffer of zeros, secret, slots, size_max): make a map of it");

static PyObject *new_key_map(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer, secret;
    unsigned long long slots, size_max;
    if (!PyArg_ParseTuple(args, "w*y*KK", &buffer, &secret, &slots, &size_max))
        return NULL;
    KeyMap *map = NULL;
    if (buffer.len > MAP_HEADER_BYTES && secret.len == sizeof map->secret) {
        map = buffer.buf;
        *map = (KeyMap){.slots = slots, .size_max = size_max};
        memcpy(map->secret, secret.buf, sizeof map->secret);
    }
    map = map == NULL ? NULL : map_of(&buffer);
    PyBuffer_Release(&buffer);
    PyBuffer_Release(&secret);
    if (map == NULL && !PyErr_Occurred())
        PyErr_SetString(PyExc_ValueError, "the buffer is too small for a map of keys, or the secret is not of 16 bytes");
    return map == NULL ? NULL : Py_NewRef(Py_None);
}

PyDoc_STRVAR(key_map_size_doc, "key_map_size(map) -> how many keys it has");

static PyObject *key_map_size(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer;
    if (!PyArg_ParseTuple(args, "w*", &buffer))
        return NULL;
    KeyMap *map = map_of(&buffer);
    PyObject *size = map == NULL ? NULL : PyLong_FromUnsignedLongLong(map->size);
    PyBuffer_Release(&buffer);
    return size;
}

PyDoc_STRVAR(map_records_doc, "map_records(map, header, records, first_offset) -> (is full, end offset), or None if they are\n"
                              "malformed");

static PyObject *map_records(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer, header, records;
    long long first_offset;
    if (!PyArg_ParseTuple(args, "w*y*y*L", &buffer, &header, &records, &first_offset))
        return NULL;
    PyObject *result = NULL;
    KeyMap *map = map_of(&buffer);
    if (map != NULL && header.len < BATCH_HEADER_BYTES)
        PyErr_SetString(PyExc_ValueError, "the header of a batch is longer");
    else if (map != NULL) {
        Batch batch = read_header(header.buf);
        int64_t end_offset = 0;
        int status = map_payload(map, &batch, (Cursor){records.buf, (const uint8_t *)records.buf + records.len},
                                 first_offset, &end_offset);
        result = status == MALFORMED ? Py_NewRef(Py_None)
                                     : Py_BuildValue("(NL)", PyBool_FromLong(status == FULL), (long long)end_offset);
    }
    PyBuffer_Release(&buffer);
    PyBuffer_Release(&header);
    PyBuffer_Release(&records);
    return result;
}

PyDoc_STRVAR(map_batches_doc, "map_batches(map, piece, position, first_offset, crc32c) -> (position of the next batch, is full,\n"
                              "end offset)");

static PyObject *map_batches(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer, piece;
    Py_ssize_t position;
    long long first_offset;
    PyObject *crc32c;
    if (!PyArg_ParseTuple(args, "w*y*nLO", &buffer, &piece, &position, &first_offset, &crc32c))
        return NULL;
    KeyMap *map = map_of(&buffer);
    int64_t end_offset = 0;
    int status = COMPLETE, is_right = 1;
    Batch batch;
    const uint8_t *start = piece.buf, *end = start + piece.len;
    while (map != NULL && status == COMPLETE && position >= 0 && position <= piece.len &&
           read_plain(start + position, end, &batch)) {
        int64_t next_offset = offset_at(&batch, (int64_t)batch.last_offset_delta + 1);
        if (next_offset > first_offset) {
            is_right = is_sound(crc32c, &batch);
            if (is_right <= 0)
                break;
            status = map_payload(map, &batch, records_of(&batch), first_offset, &end_offset);
            if (status == COMPLETE)
                end_offset = next_offset;
        }
        if (status == COMPLETE)
            position += batch.length + BATCH_PREFIX_BYTES;
    }
    PyBuffer_Release(&buffer);
    PyBuffer_Release(&piece);
    if (map == NULL || is_right < 0)
        return NULL;
    return Py_BuildValue("(nNL)", position, PyBool_FromLong(status == FULL), (long long)end_offset);
}

/* For most batches the bitmap fits on the stack. */
enum { BITS_BYTES = 1024 };

/* Builds the new batch, if one is needed, in `target`, which is large enough. Returns 0 if the records are
 * malformed, or -1 with an exception. */
static int filter_payload(KeyMap *map, const Batch *batch, Cursor payload, const Rules *rules, uint8_t *target,
                          Outcome *outcome)
{
    uint8_t few[BITS_BYTES] = {0}, *stays = few;
    int has_tombstone;
    if (batch->count < 0 || batch->count > payload.end - payload.at)
        return 0;
    if (batch->count > BITS_BYTES * 8 && (stays = PyMem_Calloc((size_t)batch->count / 8 + 1, 1)) == NULL) {
        PyErr_NoMemory();
        return -1;
    }
    int is_good = choose_records(map, batch, payload, rules, stays, &has_tombstone, outcome);
    int sets_horizon = has_tombstone && !(batch->attributes & DELETE_HORIZON);
    if (is_good && outcome->kept && (outcome->kept < batch->count || sets_horizon))
        write_chosen(batch, payload, rules, stays, sets_horizon, target, outcome);
    if (stays != few)
        PyMem_Free(stays);
    return is_good;
}

PyDoc_STRVAR(filter_records_doc,
             "filter_records(map, header, records, (mapped_end_offset, now_ms, new_horizon_ms)) -> (records that stay, records\n"
             "without a key, a new batch without its checksum or None), or None if the records are malformed");

static PyObject *filter_records(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer, header, records;
    long long mapped_end_offset, now_ms, new_horizon_ms;
    if (!PyArg_ParseTuple(args, "w*y*y*(LLL)", &buffer, &header, &records, &mapped_end_offset, &now_ms, &new_horizon_ms))
        return NULL;
    PyObject *result = NULL, *made = NULL;
    KeyMap *map = map_of(&buffer);
    if (map != NULL && header.len < BATCH_HEADER_BYTES)
        PyErr_SetString(PyExc_ValueError, "the header of a batch is longer");
    else if (map != NULL) {
        Batch batch = read_header(header.buf);
        Rules rules = {mapped_end_offset, now_ms, new_horizon_ms};
        Outcome outcome;
        Cursor payload = {records.buf, (const uint8_t *)records.buf + records.len};
        int64_t count = batch.count < 0 || batch.count > records.len ? 0 : batch.count;
        made = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(BATCH_HEADER_BYTES + records.len + RECORD_GROWTH * count));
        int is_good = made == NULL ? -1
                                   : filter_payload(map, &batch, payload, &rules, (uint8_t *)PyBytes_AsString(made),
                                                    &outcome);
        if (is_good == 0)
            result = Py_NewRef(Py_None);
        else if (is_good > 0 && (outcome.size == 0 || truncate_bytes(&made, (Py_ssize_t)outcome.size) == 0))
            result = Py_BuildValue("(LLO)", (long long)outcome.kept, (long long)outcome.without_key,
                                   outcome.size ? made : Py_None);
    }
    Py_XDECREF(made);
    PyBuffer_Release(&buffer);
    PyBuffer_Release(&header);
    PyBuffer_Release(&records);
    return result;
}

/* Whether a sorted array contains a number. */
static int is_among(int64_t number, const int64_t *numbers, size_t count)
{
    while (count > 0) {
        size_t half = count / 2;
        if (numbers[half] == number)
            return 1;
        if (numbers[half] < number) {
            numbers += half + 1;
            count -= half + 1;
        } else
            count = half;
    }
    return 0;
}

PyDoc_STRVAR(filter_batches_doc,
             "filter_batches(map, piece, position, (mapped_end_offset, now_ms, new_horizon_ms), last_offsets, output, places,\n"
             "crc32c) -> (position of the next batch, whether there was no room for it, bytes written, batches written, records\n"
             "read, records that stay, records without a key, the offset after the last batch that lost records past its delete\n"
             "horizon or 0). Stops before a batch that loses all its records and ends with\n"
             "one of the sorted `last_offsets`. `places` gets size, last offset and largest timestamp of each batch written.");

static PyObject *filter_batches(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer buffer, piece, last_offsets, output, places;
    Py_ssize_t position, used = 0;
    long long mapped_end_offset, now_ms, new_horizon_ms;
    PyObject *crc32c;
    if (!PyArg_ParseTuple(args, "w*y*n(LLL)y*w*w*O", &buffer, &piece, &position, &mapped_end_offset, &now_ms,
                          &new_horizon_ms, &last_offsets, &output, &places, &crc32c))
        return NULL;
    KeyMap *map = map_of(&buffer);
    Rules rules = {mapped_end_offset, now_ms, new_horizon_ms};
    int64_t *place = places.buf, read = 0, kept = 0, without_key = 0, removed_end = 0;
    size_t places_max = (size_t)places.len / (3 * sizeof *place), written = 0;
    int is_good = 1, lacks_room = 0;
    Batch batch;
    const uint8_t *start = piece.buf, *end = start + piece.len;
    while (map != NULL && position >= 0 && position <= piece.len && read_plain(start + position, end, &batch)) {
        int64_t size = batch.length + BATCH_PREFIX_BYTES;
        int64_t room = size + RECORD_GROWTH * (batch.count > 0 && batch.count < size ? (int64_t)batch.count : 0);
        lacks_room = room > output.len - used || written == places_max;
        if (lacks_room || (is_good = is_sound(crc32c, &batch)) <= 0)
            break;
        uint8_t *target = (uint8_t *)output.buf + used;
        Outcome outcome;
        is_good = filter_payload(map, &batch, records_of(&batch), &rules, target, &outcome);
        if (is_good <= 0)
            break;
        int64_t last_offset = offset_at(&batch, batch.last_offset_delta);
        if (outcome.kept == 0) {
            if (is_among(last_offset, last_offsets.buf, (size_t)last_offsets.len / sizeof(int64_t)))
                break;
        } else {
            if (outcome.size == 0) {
                memcpy(target, batch.header, (size_t)size);
                outcome.size = size;
                outcome.max_timestamp = batch.max_timestamp;
            } else {
                int64_t crc = checksum(crc32c, target + CRC_COVERS_FROM, outcome.size - CRC_COVERS_FROM);
                if (crc < 0) {
                    is_good = -1;
                    break;
                }
                write_big(target + CRC_AT, 4, (uint64_t)crc);
            }
            *place++ = outcome.size;
            *place++ = last_offset;
            *place++ = outcome.max_timestamp;
            written++;
            used += (Py_ssize_t)outcome.size;
        }
        if (outcome.kept < batch.count && batch.attributes & DELETE_HORIZON && batch.base_timestamp <= now_ms)
            removed_end = (int64_t)((uint64_t)last_offset + 1);
        read += batch.count;
        kept += outcome.kept;
        without_key += outcome.without_key;
        position += (Py_ssize_t)size;
    }
    PyBuffer_Release(&buffer);
    PyBuffer_Release(&piece);
    PyBuffer_Release(&last_offsets);
    PyBuffer_Release(&output);
    PyBuffer_Release(&places);
    if (map == NULL || is_good < 0)
        return NULL;
    return Py_BuildValue("(nNnnLLLL)", position, PyBool_FromLong(lacks_room), used, (Py_ssize_t)written, (long long)read,
                         (long long)kept, (long long)without_key, (long long)removed_end);
}
