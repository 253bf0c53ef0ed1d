/* Encodes the records of an offset commit directly from the request, without an object for each key and value. */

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

/* Returns a borrowed reference to a field's value, or NULL. No Python code runs while the records are encoded. */
static PyObject *value_at(const Table *table, PyObject *message, int at)
{
    return at < table->count && Py_IS_TYPE(message, table->cls) ? *slot_of(message, &table->fields[at]) : NULL;
}

static int put_field_at(Writer *writer, const Table *table, PyObject *message, int at)
{
    PyObject *value = value_at(table, message, at);
    return value != NULL && put_field(writer, &table->fields[at], value);
}

typedef int (*PutElement)(Commit *commit, const Table *table, PyObject *element);

static int put_each(Commit *commit, const Table *table, PyObject *message, int at, PutElement put_element)
{
    PyObject *list = value_at(table, message, at);
    int is_good = list != NULL && PyList_CheckExact(list) && table->fields[at].element != NULL;
    for (Py_ssize_t i = 0; is_good && i < PyList_Size(list); i++)
        is_good = put_element(commit, table->fields[at].element, PyList_GetItem(list, i));
    return is_good;
}

/* `commit->key` has the key up to the topic. Null metadata is stored as the empty string. */
static int put_offset(Commit *commit, const Table *table, PyObject *partition)
{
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
static int put_offsets_of_topic(Commit *commit, const Table *table, PyObject *topic)
{
    size_t shared_bytes = commit->key.out.used;
    int is_good = put_field_at(&commit->key, table, topic, TOPIC_NAME_AT) && copy_topic_id(topic, commit->topic_id) &&
                  put_each(commit, table, topic, PARTITIONS_AT, put_offset);
    commit->key.out.used = shared_bytes;
    return is_good;
}

PyDoc_STRVAR(encode_offsets_doc,
             "encode_offsets(table, request, now_ms, metadata_bytes_max) -> bytes | None\n\n"
             "Like encode_records, for the offsets of an OffsetCommitRequest. `table` is that of its version 7.");

static PyObject *encode_offsets(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    (void)module;
    const Table *table = table_argument(arguments, count, 4);
    if (table == NULL)
        return NULL;
    Writer empty = {.bytes_max = INT32_MAX};
    Commit commit = {empty, empty, empty, empty, 0, PyLong_AsLongLong(arguments[2]), PyLong_AsSize_t(arguments[3]), {0}};
    int is_good = !PyErr_Occurred() && put_number(&commit.key, 2, OFFSET_KEY_TYPE) &&
                  put_field_at(&commit.key, table, arguments[1], GROUP_ID_AT) &&
                  put_each(&commit, table, arguments[1], TOPICS_AT, put_offsets_of_topic);
    PyMem_Free(commit.record.out.start);
    PyMem_Free(commit.key.out.start);
    PyMem_Free(commit.value.out.start);
    return written_bytes(&commit.batch, is_good);
}
