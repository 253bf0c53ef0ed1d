/* The loop of storage/batch_run.py. Long runs release the GIL, so that recovery's threads use several cores. */

enum { BATCHES_RETAINED = 5, SERIES_SLOTS = 512, RUN_BYTES_WITH_GIL = 1 << 16 };

/* Data batches of one producer with one epoch and one transactional flag, and no marker between them. */
typedef struct {
    int64_t producer_id;
    int epoch, flags;
    int32_t count;
    int32_t latest[BATCHES_RETAINED]; /* Slots in `Run.replayed`. */
} Series;

typedef struct {
    long long base_offset, next_offset, position;
    int leader_epoch, allows_gaps;
    long long interval, last_indexed, segment_max_timestamp, offset_of_max, indexed_timestamp;
    long long size, records_count, last_base_offset, max_timestamp;
    /* Each array has room for one value per batch. */
    int64_t *timestamps;
    int32_t *time_offsets, *offsets, *positions, *replayed;
    Py_ssize_t time_count, offset_count, replayed_count;
    Series series[SERIES_SLOTS];
} Run;

static int continues_run(const Run *run, const Batch *batch, const uint8_t *end)
{
    return batch->magic == 2 && (int32_t)read_big(batch->header + BATCH_PREFIX_BYTES, 4) == run->leader_epoch &&
           (run->allows_gaps ? batch->base_offset >= run->next_offset : batch->base_offset == run->next_offset) &&
           batch->last_offset_delta >= 0 && batch->base_offset - run->base_offset <= INT32_MAX - batch->last_offset_delta &&
           crc_of(batch->header + CRC_COVERS_FROM, end) == read_big(batch->header + CRC_AT, 4);
}

/* Lists the batch for the producer state, and strikes out the one that it makes irrelevant. Two producers that share a
 * slot only interrupt each other's series, so that more batches stay listed. */
static void list_for_replay(Run *run, const Batch *batch)
{
    Series *series = &run->series[batch->producer_id % SERIES_SLOTS];
    int flags = batch->attributes & (CONTROL | TRANSACTIONAL);
    if (series->count == 0 || series->producer_id != batch->producer_id || series->epoch != batch->producer_epoch ||
        series->flags != flags || (flags & CONTROL)) {
        *series = (Series){.producer_id = batch->producer_id, .epoch = batch->producer_epoch, .flags = flags};
    } else {
        int32_t *oldest = &series->latest[series->count % BATCHES_RETAINED];
        if (series->count > BATCHES_RETAINED)
            run->replayed[*oldest] = -1;
        *oldest = (int32_t)run->replayed_count;
    }
    series->count++;
    run->replayed[run->replayed_count++] = (int32_t)run->size;
}

/* The index rule is that of `Segment.add`. */
static void add_to_run(Run *run, const Batch *batch)
{
    int64_t last_offset = batch->base_offset + batch->last_offset_delta, position = run->position + run->size;
    if (batch->max_timestamp > run->segment_max_timestamp) {
        run->segment_max_timestamp = batch->max_timestamp;
        run->offset_of_max = last_offset;
    }
    if (position - run->last_indexed > run->interval) {
        run->last_indexed = position;
        run->offsets[run->offset_count] = (int32_t)(last_offset - run->base_offset);
        run->positions[run->offset_count++] = (int32_t)position;
        if (run->segment_max_timestamp > run->indexed_timestamp) {
            run->timestamps[run->time_count] = run->indexed_timestamp = run->segment_max_timestamp;
            run->time_offsets[run->time_count++] = (int32_t)(run->offset_of_max - run->base_offset);
        }
    }
    if (batch->producer_id >= 0)
        list_for_replay(run, batch);
    run->max_timestamp = Py_MAX(run->max_timestamp, batch->max_timestamp);
    run->size += batch->length + BATCH_PREFIX_BYTES;
    run->records_count += batch->count;
    run->last_base_offset = batch->base_offset;
    run->next_offset = last_offset + 1;
}

static void scan_batches(Run *run, Cursor rest)
{
    Batch batch;
    while (take_batch(&rest, &batch) && continues_run(run, &batch, rest.at))
        add_to_run(run, &batch);
    Py_ssize_t kept = 0;
    for (Py_ssize_t i = 0; i < run->replayed_count; i++)
        if (run->replayed[i] >= 0)
            run->replayed[kept++] = run->replayed[i];
    run->replayed_count = kept;
}

PyDoc_STRVAR(scan_run_doc, "scan_run(data, start: RunStart, indexing: IndexState) -> the fields of a BatchRun");

static PyObject *scan_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer data;
    Run r = {.last_base_offset = -1, .max_timestamp = -1};
    if (!PyArg_ParseTuple(args, "y*(LLLip)(LLLLL)", &data, &r.base_offset, &r.next_offset, &r.position, &r.leader_epoch,
                          &r.allows_gaps, &r.interval, &r.last_indexed, &r.segment_max_timestamp, &r.offset_of_max,
                          &r.indexed_timestamp))
        return NULL;
    size_t room = (size_t)data.len / BATCH_HEADER_BYTES + 1;
    r.timestamps = PyMem_Malloc(room * (sizeof(int64_t) + 4 * sizeof(int32_t)));
    if (r.timestamps == NULL) {
        PyBuffer_Release(&data);
        return PyErr_NoMemory();
    }
    r.time_offsets = (int32_t *)(r.timestamps + room);
    r.offsets = r.time_offsets + room;
    r.positions = r.offsets + room;
    r.replayed = r.positions + room;
    /* Beyond these bounds a sum could overflow, so the run stays empty. */
    if ((r.base_offset | r.position | r.last_indexed | r.offset_of_max) >= 0 && r.base_offset < INT64_MAX / 2 &&
        r.next_offset >= r.base_offset && r.position <= INT32_MAX - data.len) {
        PyThreadState *thread = data.len > RUN_BYTES_WITH_GIL ? PyEval_SaveThread() : NULL;
        scan_batches(&r, (Cursor){data.buf, (const uint8_t *)data.buf + data.len});
        if (thread != NULL)
            PyEval_RestoreThread(thread);
    }
    PyBuffer_Release(&data);
    PyObject *result = Py_BuildValue(
        "LLLLLLLL(NN)(NN)N", r.size, r.records_count, r.last_base_offset, r.next_offset, r.max_timestamp, r.last_indexed,
        r.segment_max_timestamp, r.offset_of_max, PyBytes_FromStringAndSize((char *)r.offsets, 4 * r.offset_count),
        PyBytes_FromStringAndSize((char *)r.positions, 4 * r.offset_count),
        PyBytes_FromStringAndSize((char *)r.timestamps, 8 * r.time_count),
        PyBytes_FromStringAndSize((char *)r.time_offsets, 4 * r.time_count),
        PyBytes_FromStringAndSize((char *)r.replayed, 4 * r.replayed_count));
    PyMem_Free(r.timestamps);
    return result;
}
