--uuid:ee67e006-61cd-49a4-8150-945a8a168a34
Content-Id: <rootpart*ee67e006-61cd-49a4-8150-945a8a168a34@example.jaxws.sun.com>
Content-Type: application/xop+xml;charset=utf-8;type="text/xml"
Content-Transfer-Encoding: binary

<?xml version='1.0' encoding='UTF-8'?><S:Envelope xmlns:S="http://schemas.xmlsoap.org/soap/envelope/"><S:Body><ns2:pageResponse xmlns:ns2="urn:svc"><return><code>00000</code><total>3</total><rows><no>1</no><name>王𠮷䶮</name><updated>2017-07-03 09:00:00</updated><photo><xop:Include xmlns:xop="http://www.w3.org/2004/08/xop/include" href="cid:5e5bd2b8-515c-4a3e-9c50-65176e0cc32a@example.jaxws.sun.com"/></photo></rows><rows><no>2</no><name>李&lt;四&gt;&amp;</name><updated>2017-07-03 09:00:01</updated><photo><xop:Include xmlns:xop="http://www.w3.org/2004/08/xop/include" href="cid:a878c5ed-81d9-4467-8e04-7fe35c8fa999@example.jaxws.sun.com"/></photo></rows><rows><no>3</no><name xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:nil="true"/><updated>2017-07-03 09:00:02</updated></rows></return></ns2:pageResponse></S:Body></S:Envelope>
--uuid:ee67e006-61cd-49a4-8150-945a8a168a34
Content-Id: <5e5bd2b8-515c-4a3e-9c50-65176e0cc32a@example.jaxws.sun.com>
Content-Type: application/octet-stream
Content-Transfer-Encoding: binary


--photo

--uuid:ee67e006-61cd-49a4-8150-945a8a168a34
Content-Id: <a878c5ed-81d9-4467-8e04-7fe35c8fa999@example.jaxws.sun.com>
Content-Type: application/octet-stream
Content-Transfer-Encoding: binary


--uuid:ee67e006-61cd-49a4-8150-945a8a168a34--