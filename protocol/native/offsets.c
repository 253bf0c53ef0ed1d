/* The fast path of an offset commit. It works directly from the request, without an object for each key and value:
 * `encode_offsets` builds the batch and the response, and `store_offsets` replays the batch once the log has it.
 *
 * Values are borrowed from the request, so nothing else may change the request during a call.
 */

/* The positions of the fields in the table of OffsetCommitRequest version 7, whose strings are as in the records. */
enum { GROUP_ID_AT = 0, TOPICS_AT = 4, TOPIC_NAME_AT = 0, PARTITIONS_AT = 1 };
enum { INDEX_AT, OFFSET_AT, LEADER_EPOCH_AT, METADATA_AT };
enum { OFFSET_KEY_TYPE = 1, OFFSET_VALUE_VERSION = 3 };

typedef struct {
    Writer batch, record, key, value;
    int64_t count;
    int64_t now_ms;
    size_t metadata_bytes_max;
    uint8_t topic_id[TOPIC_ID_BYTES];
} Commit;

/* Returns a borrowed reference to a field's value, or NULL. */
static PyObject *value_at(const Table *table, PyObject *message, int at)
{
    return at < table->count && Py_IS_TYPE(message, table->cls) ? *slot_of(message, &table->fields[at]) : NULL;
}

static int put_field_at(Writer *writer, const Table *table, PyObject *message, int at)
{
    PyObject *value = value_at(table, message, at);
    return value != NULL && put_field(writer, &table->fields[at], value);
}

typedef int (*Visit)(void *context, const Table *table, PyObject *element);

/* Calls `visit` for each element of an array field, until it returns 0. */
static int for_each(void *context, const Table *table, PyObject *message, int at, Visit visit)
{
    PyObject *list = value_at(table, message, at);
    int is_good = list != NULL && PyList_CheckExact(list) && table->fields[at].element != NULL;
    for (Py_ssize_t i = 0; is_good && i < PyList_Size(list); i++)
        is_good = visit(context, table->fields[at].element, PyList_GetItem(list, i));
    return is_good;
}

/* `commit->key` has the key up to the topic. Null metadata is stored as the empty string. */
static int put_offset(void *context, const Table *table, PyObject *partition)
{
    Commit *commit = context;
    Writer *key = &commit->key, *value = &commit->value, *record = &commit->record;
    size_t shared_bytes = key->out.used;
    value->out.used = 0;
    int is_good = put_field_at(key, table, partition, INDEX_AT) && put_number(value, 2, OFFSET_VALUE_VERSION) &&
                  put_field_at(value, table, partition, OFFSET_AT) &&
                  put_field_at(value, table, partition, LEADER_EPOCH_AT);
    size_t metadata_at = value->out.used + 2;
    int is_null = value_at(table, partition, METADATA_AT) == Py_None;
    is_good = is_good && (is_null ? put_number(value, 2, 0) : put_field_at(value, table, partition, METADATA_AT)) &&
              value->out.used - metadata_at <= commit->metadata_bytes_max && put_number(value, 8, commit->now_ms) &&
              begin_record(record, commit->count++) && put_with_length(record, key) && put_with_length(record, value) &&
              end_record(&commit->batch, record, commit->topic_id);
    key->out.used = shared_bytes;
    return is_good;
}

/* `commit->key` has the key up to the group. */
static int put_offsets_of_topic(void *context, const Table *table, PyObject *topic)
{
    Commit *commit = context;
    size_t shared_bytes = commit->key.out.used;
    int is_good = put_field_at(&commit->key, table, topic, TOPIC_NAME_AT) && copy_topic_id(topic, commit->topic_id) &&
                  for_each(commit, table, topic, PARTITIONS_AT, put_offset);
    commit->key.out.used = shared_bytes;
    return is_good;
}

/* A list of the response that is being filled, and the classes of the response's parts. */
typedef struct {
    PyObject *list;
    PyObject *topic_class, *partition_class;
} Results;

static int accept_partition(void *context, const Table *table, PyObject *partition)
{
    Results *results = context;
    PyObject *index = value_at(table, partition, INDEX_AT);
    return add_item(results->list, PyObject_CallFunctionObjArgs(results->partition_class, index, NULL));
}

static int accept_topic(void *context, const Table *table, PyObject *topic)
{
    Results *topics = context, partitions = {PyList_New(0), NULL, topics->partition_class};
    PyObject *name = value_at(table, topic, TOPIC_NAME_AT), *id = partitions.list == NULL ? NULL : get_topic_id(topic);
    int is_good =
        id != NULL && for_each(&partitions, table, topic, PARTITIONS_AT, accept_partition) &&
        add_item(topics->list, PyObject_CallFunctionObjArgs(topics->topic_class, name, id, partitions.list, NULL));
    Py_XDECREF(id);
    Py_XDECREF(partitions.list);
    return is_good;
}

PyDoc_STRVAR(encode_offsets_doc,
             "encode_offsets(table, request, now_ms, metadata_bytes_max, topic_class, partition_class)\n"
             "    -> (batch, count, topics) | None\n\n"
             "Returns the uncompressed batch for an OffsetCommitRequest, its number of records, and the topics of a\n"
             "response without errors. `table` is that of the request's version 7. It gives up if there is no offset.");

static PyObject *encode_offsets(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 6);
    if (table == NULL)
        return NULL;
    PyObject *request = arguments[1], *batch = NULL;
    Writer empty = {.bytes_max = INT32_MAX};
    Commit commit = {empty, empty, empty, empty, 0, PyLong_AsLongLong(arguments[2]), PyLong_AsSize_t(arguments[3]), {0}};
    if (!PyErr_Occurred() && put_number(&commit.key, 2, OFFSET_KEY_TYPE) &&
        put_field_at(&commit.key, table, request, GROUP_ID_AT) &&
        for_each(&commit, table, request, TOPICS_AT, put_offsets_of_topic) && commit.count > 0) {
        Batch fields = {.count = (int32_t)commit.count, .max_timestamp = commit.now_ms,
                        .producer_id = -1, .producer_epoch = -1};
        batch = new_batch(&fields, commit.batch.out.start, commit.batch.out.used);
    }
    PyMem_Free(commit.batch.out.start);
    PyMem_Free(commit.record.out.start);
    PyMem_Free(commit.key.out.start);
    PyMem_Free(commit.value.out.start);
    Results topics = {batch == NULL ? NULL : PyList_New(0), arguments[4], arguments[5]};
    int is_good = topics.list != NULL && for_each(&topics, table, request, TOPICS_AT, accept_topic);
    PyObject *result = is_good ? pack(batch, &commit.count, 1, Py_NewRef(topics.list)) : not_plain();
    Py_XDECREF(topics.list);
    Py_XDECREF(batch);
    return result;
}

typedef struct {
    PyObject *by_group, *offset_class, *now_ms, *no_expiry, *no_metadata, *group_id;
    PyObject *topic_id, *by_partition; /* of the current topic */
    int64_t record_offset;
    Py_ssize_t added;
} Replay;

/* Returns a borrowed reference to the dictionary under a key, which is created if it is missing, or NULL. */
static PyObject *inner_dict(PyObject *outer, PyObject *key)
{
    if (outer == NULL || key == NULL)
        return NULL;
    PyObject *inner = PyDict_GetItemWithError(outer, key);
    if (inner != NULL || PyErr_Occurred() || (inner = PyDict_New()) == NULL)
        return inner;
    int status = PyDict_SetItem(outer, key, inner);
    Py_DECREF(inner);
    return status < 0 ? NULL : inner;
}

static int store_offset(void *context, const Table *table, PyObject *partition)
{
    Replay *replay = context;
    PyObject *index = value_at(table, partition, INDEX_AT), *metadata = value_at(table, partition, METADATA_AT);
    PyObject *record_offset = index == NULL ? NULL : PyLong_FromLongLong(replay->record_offset++);
    if (record_offset == NULL)
        return 0;
    PyObject *offset = PyObject_CallFunctionObjArgs(
        replay->offset_class, value_at(table, partition, OFFSET_AT), value_at(table, partition, LEADER_EPOCH_AT),
        metadata == Py_None ? replay->no_metadata : metadata, replay->now_ms, replay->no_expiry, replay->topic_id,
        record_offset, NULL);
    int is_good = offset != NULL && PyDict_SetItem(replay->by_partition, index, offset) == 0;
    Py_XDECREF(offset);
    Py_DECREF(record_offset);
    return is_good;
}

static int store_offsets_of_topic(void *context, const Table *table, PyObject *topic)
{
    Replay *replay = context;
    PyObject *partitions = value_at(table, topic, PARTITIONS_AT);
    if (partitions != NULL && PyObject_Size(partitions) == 0)
        return 1; /* The store has no empty dictionaries. */
    PyObject *by_topic = inner_dict(replay->by_group, replay->group_id);
    replay->by_partition = inner_dict(by_topic, value_at(table, topic, TOPIC_NAME_AT));
    if (replay->by_partition == NULL || (replay->topic_id = get_topic_id(topic)) == NULL)
        return 0;
    Py_ssize_t before = PyDict_Size(replay->by_partition);
    int is_good = for_each(replay, table, topic, PARTITIONS_AT, store_offset);
    replay->added += PyDict_Size(replay->by_partition) - before;
    Py_DECREF(replay->topic_id);
    return is_good;
}

PyDoc_STRVAR(store_offsets_doc,
             "store_offsets(table, request, now_ms, first_offset, by_group, offset_class) -> int\n\n"
             "Puts the offsets of a request that encode_offsets has accepted into\n"
             "`by_group[group][topic][partition]`, and returns how many of these keys are new.\n"
             "`first_offset` is the batch's offset in the log.");

static PyObject *store_offsets(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 6);
    if (table == NULL)
        return NULL;
    Replay replay = {
        .group_id = value_at(table, arguments[1], GROUP_ID_AT),
        .now_ms = arguments[2],
        .record_offset = PyLong_AsLongLong(arguments[3]),
        .by_group = arguments[4],
        .offset_class = arguments[5],
        .no_expiry = PyLong_FromLong(-1),
        .no_metadata = PyUnicode_FromStringAndSize("", 0),
    };
    int is_good = !PyErr_Occurred() && for_each(&replay, table, arguments[1], TOPICS_AT, store_offsets_of_topic);
    Py_XDECREF(replay.no_expiry);
    Py_XDECREF(replay.no_metadata);
    if (!is_good && !PyErr_Occurred())
        PyErr_SetString(PyExc_TypeError, "an OffsetCommitRequest is expected");
    return is_good ? PyLong_FromSsize_t(replay.added) : NULL;
}
