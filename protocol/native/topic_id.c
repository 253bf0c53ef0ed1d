/* The record header with the topic id of a committed offset. protocol/extensions/topic_id_header.py documents it. */

#define TOPIC_ID_HEADER "topicId"
enum { TOPIC_ID_HEADER_BYTES = sizeof TOPIC_ID_HEADER - 1, TOPIC_ID_BYTES = 16, TOPIC_ID_VALUE_VERSION = 4 };

/* Returns the id in a record's headers, or NULL if they have none. */
static const uint8_t *find_topic_id(Cursor headers)
{
    int64_t count, name_length, length;
    const uint8_t *name, *content;
    if (!take_varint(&headers, 32, &count))
        return NULL;
    while (count-- > 0 && take_nullable(&headers, &name, &name_length) && take_nullable(&headers, &content, &length))
        if (name_length == TOPIC_ID_HEADER_BYTES && length == TOPIC_ID_BYTES &&
            memcmp(name, TOPIC_ID_HEADER, TOPIC_ID_HEADER_BYTES) == 0)
            return content;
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
