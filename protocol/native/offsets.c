/* The fast path of an offset commit. It works directly from the request, without an object for each key and value:
 * `encode_offsets` builds the batch and the response.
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
