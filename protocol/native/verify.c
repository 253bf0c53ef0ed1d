/* The fast path of storage/damage/verification.py. It runs without the GIL. */

typedef struct {
    long long position, next_offset, max_timestamp;
    Py_ssize_t offset_slot, time_slot, open_count;
    long long base_offset, end_offset;
    int epoch, allows_gaps;
    Py_buffer positions, offsets, timestamps, time_offsets, open;
    long long digest_start, digest_end;
    int digest_shift;
    Py_buffer digests;
} Verification;

/* DigestBuilder.add of storage/damage/digests.py. */
static inline void add_digest(Verification *state, int64_t last_offset, uint32_t crc, int64_t size)
{
    if (last_offset < state->digest_start || last_offset >= state->digest_end)
        return;
    uint64_t *range = state->digests.buf, value = (uint64_t)last_offset * 0x9E3779B97F4A7C15u ^ crc;
    range += 2 * ((last_offset >> state->digest_shift) - (state->digest_start >> state->digest_shift));
    value = (value ^ value >> 32) * 0xD6E8FEB86659FD93u;
    range[0] += value ^ value >> 32;
    range[1] += (uint64_t)size;
}

static int has_room_for_digests(const Verification *state)
{
    int shift = state->digest_shift;
    if (state->digest_start >= state->digest_end)
        return 1;
    return state->digest_start >= 0 && shift >= 0 && shift < 64 &&
           ((state->digest_end - 1) >> shift) - (state->digest_start >> shift) < state->digests.len / 16;
}

static int is_commit_marker(const Batch *batch)
{
    Cursor record = records_of(batch);
    int64_t unused, length;
    const uint8_t *key;
    return !(batch->attributes & CODEC) && take_varint(&record, 32, &unused) && take(&record, 1) != NULL &&
           take_varint(&record, 64, &unused) && take_varint(&record, 32, &unused) &&
           take_nullable(&record, &key, &length) && length == 4 && read_big(key, 4) == 1;
}

/* Updates the open transactions, pairs of a producer id and a first offset. Returns 0 to leave the batch to Python. */
static int track_transaction(Verification *state, const Batch *batch)
{
    int64_t *entry = state->open.buf, *end = entry + 2 * state->open_count;
    while (entry < end && entry[0] != batch->producer_id)
        entry += 2;
    if (batch->attributes & CONTROL) {
        if (!is_commit_marker(batch))
            return 0;
        if (entry < end) {
            memmove(entry, end - 2, 16);
            state->open_count--;
        }
    } else if (entry == end) {
        if (state->open_count == state->open.len / 16)
            return 0;
        entry[0] = batch->producer_id;
        entry[1] = batch->base_offset;
        state->open_count++;
    }
    return 1;
}

/* Returns 0, and changes nothing, unless the batch and its index entries are as expected. */
static int verify_batch(Verification *state, const Batch *batch, Cursor rest)
{
    if (batch->magic != 2 || (int32_t)read_big(batch->header + 12, 4) != state->epoch || batch->last_offset_delta < 0 ||
        batch->base_offset < state->next_offset || batch->base_offset >= state->end_offset - batch->last_offset_delta)
        return 0;
    int64_t last_offset = batch->base_offset + batch->last_offset_delta;
    if (batch->base_offset > state->next_offset &&
        !(state->allows_gaps && rest.end - rest.at >= 8 && (int64_t)read_big(rest.at, 8) > last_offset))
        return 0;
    uint32_t crc = (uint32_t)read_big(batch->header + CRC_AT, 4);
    if (crc_of(batch->header + CRC_COVERS_FROM, rest.at) != crc)
        return 0;
    const int32_t *positions = state->positions.buf, *offsets = state->offsets.buf, *time_offsets = state->time_offsets.buf;
    const int64_t *timestamps = state->timestamps.buf;
    int64_t max_timestamp = Py_MAX(state->max_timestamp, batch->max_timestamp);
    Py_ssize_t slot = state->offset_slot, time_slot = state->time_slot;
    for (; slot < state->positions.len / 4 && positions[slot] <= state->position; slot++)
        if (positions[slot] < state->position || offsets[slot] < batch->base_offset - state->base_offset)
            return 0;
    for (; time_slot < state->timestamps.len / 8 && time_offsets[time_slot] <= last_offset - state->base_offset; time_slot++)
        if (timestamps[time_slot] != max_timestamp)
            return 0;
    if ((batch->attributes & TRANSACTIONAL) && !track_transaction(state, batch))
        return 0;
    add_digest(state, last_offset, crc, rest.at - batch->header);
    state->position += rest.at - batch->header;
    state->next_offset = last_offset + 1;
    state->max_timestamp = max_timestamp;
    state->offset_slot = slot;
    state->time_slot = time_slot;
    return 1;
}

PyDoc_STRVAR(verify_batches_doc, "verify_batches(data, progress, expected, *indexes, open, ranges, digests) -> progress\n\n"
                                 "Passes over the ordinary, intact batches at the start of the data.");

static PyObject *verify_batches(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer data;
    Verification s;
    if (!PyArg_ParseTuple(args, "y*(LLLnnn)(LLip)y*y*y*y*w*(LLi)w*", &data, &s.position, &s.next_offset, &s.max_timestamp,
                          &s.offset_slot, &s.time_slot, &s.open_count, &s.base_offset, &s.end_offset, &s.epoch,
                          &s.allows_gaps, &s.positions, &s.offsets, &s.timestamps, &s.time_offsets, &s.open,
                          &s.digest_start, &s.digest_end, &s.digest_shift, &s.digests))
        return NULL;
    if ((s.offset_slot | s.time_slot | s.open_count | s.next_offset | s.base_offset | s.end_offset) >= 0 &&
        s.open_count <= s.open.len / 16 && s.offsets.len == s.positions.len && s.timestamps.len == 2 * s.time_offsets.len &&
        has_room_for_digests(&s)) {
        Py_BEGIN_ALLOW_THREADS
        Cursor rest = {data.buf, (const uint8_t *)data.buf + data.len};
        Batch batch;
        while (take_batch(&rest, &batch) && verify_batch(&s, &batch, rest))
            ;
        Py_END_ALLOW_THREADS
    }
    Py_buffer *held[] = {&data, &s.positions, &s.offsets, &s.timestamps, &s.time_offsets, &s.open, &s.digests};
    for (size_t i = 0; i < sizeof held / sizeof *held; i++)
        PyBuffer_Release(held[i]);
    return Py_BuildValue("LLLnnn", s.position, s.next_offset, s.max_timestamp, s.offset_slot, s.time_slot, s.open_count);
}
