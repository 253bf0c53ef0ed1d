/* The record headers in __consumer_offsets: the topic id of a committed offset, and the details of a classic group.
 * topic_id_header.py and group_details_header.py in protocol/extensions document them. */

#define TOPIC_ID_HEADER "topicId"
#define GROUP_DETAILS_HEADER "groupDetails"
enum { TOPIC_ID_HEADER_BYTES = sizeof TOPIC_ID_HEADER - 1, TOPIC_ID_BYTES = 16, TOPIC_ID_VALUE_VERSION = 4 };

static int is_named(const uint8_t *name, int64_t length, const char *expected)
{
    return length == (int64_t)strlen(expected) && memcmp(name, expected, (size_t)length) == 0;
}

/* Returns the content of the first of these headers, and sets its length. That is -1 if a record has neither. */
static const uint8_t *find_own_header(Cursor headers, int64_t *length)
{
    int64_t count, name_length;
    const uint8_t *name, *content;
    if (!take_varint(&headers, 32, &count))
        count = 0;
    while (count-- > 0 && take_nullable(&headers, &name, &name_length) && take_nullable(&headers, &content, length))
        if ((*length == TOPIC_ID_BYTES && is_named(name, name_length, TOPIC_ID_HEADER)) ||
            (*length >= 0 && is_named(name, name_length, GROUP_DETAILS_HEADER)))
            return content;
    *length = -1;
    return NULL;
}

/* Returns the `topic_id` of a message, or NULL with an exception. */
static PyObject *get_topic_id(PyObject *message)
{
    static PyObject *name; /* A new string for each call would miss the attribute cache, and fill it. */
    if (name == NULL && (name = PyUnicode_InternFromString("topic_id")) == NULL)
        return NULL;
    return PyObject_GetAttr(message, name);
}

/* Copies the `topic_id` of a message. Returns 0 if that is not an id. */
static int copy_topic_id(PyObject *message, uint8_t *topic_id)
{
    PyObject *value = get_topic_id(message);
    int is_good = value != NULL && PyBytes_Check(value) && PyBytes_Size(value) == TOPIC_ID_BYTES;
    if (is_good)
        memcpy(topic_id, PyBytes_AsString(value), TOPIC_ID_BYTES);
    Py_XDECREF(value);
    return is_good;
}
