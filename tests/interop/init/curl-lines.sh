# In the style of Chrome.
curl 'http://ADDRESS/a?filter\[status\]=open&ids\[\]=1&set=\{x\}' \
  -H 'content-type: application/json' \
  -H 'sec-ch-ua: "Chromium";v="130", "Not?A_Brand";v="99"' \
  -H 'x-empty;' \
  --data-raw $'{"say":"it\'s $5\u0021\\n"}'
# Firefox.
curl 'http://ADDRESS/b?range=[1-3]&set={x}' --globoff -X PUT -H 'User-Agent: Mozilla/5.0' -H 'Connection: keep-alive' --data-raw 'a=%C3%A9'
# Postman.
curl --location --request PATCH 'ADDRESS/c' \
--header 'Content-Type: application/json' \
--data '{
    "say": "it'\''s"
}'
curl --location 'ADDRESS/d' --data-urlencode 'q=a b*~&é' --data-urlencode '=c'
# Swagger UI.
curl -X 'POST' \
  'http://ADDRESS/e' \
  -H 'accept: application/json' \
  -H 'Content-Type: multipart/form-data' \
  -F 'a= b ' -F 'c="d"' --form-string 'e=@f'
curl -X 'POST' 'http://ADDRESS/f' -H 'accept: */*' -d ''
# Options that are repeated, or that override each other.
curl ADDRESS/g -b a=1 -b b=2 -H 'X-Role: b' -H 'x-role: a' -H 'X-Role: c' -d a=1 -d b=2
curl ADDRESS/h -A one -H 'User-Agent: two' -e one -e 'two;auto' -u a:b -u c:d
curl ADDRESS/i -u a:b -H 'Authorization: Bearer made-up' -b a=1 -H 'Cookie: b=2'
curl ada@ADDRESS/j --json '[1,' --json '2]' -d more
curl 'ADDRESS/k?' -G -d a=1 --url-query b=2
curl 'ADDRESS/k/../l' --path-as-is
curl 'ADDRESS/m?ids[]=1#top' --url-query 'b=c d' -X GET -I
curl ADDRESS/n -d @body.json
curl ADDRESS/o --data-binary @body.json
